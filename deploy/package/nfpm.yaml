# The contents of the .deb and .rpm packages; scripts/dist.sh builds them with nfpm.
name: quorate
arch: ${ARCH}
version: ${VERSION}
section: net
priority: optional
maintainer: Quorate maintainers
description: |
  Highly available message broker.
  Three nodes hold the same durable store, and clients of Apache ActiveMQ Classic connect unchanged.
license: Apache-2.0
recommends:
  - logrotate
contents:
  - {expand: true, src: "${STAGE}/bin/quorate", dst: /usr/bin/quorate}
  - {expand: true, src: "${STAGE}/docs", dst: /usr/share/doc/quorate/docs, type: tree}
  - {expand: true, src: "${STAGE}/conf", dst: /usr/share/doc/quorate/conf, type: tree}
  - {expand: true, src: "${STAGE}/deploy", dst: /usr/share/doc/quorate/deploy, type: tree}
  - {expand: true, src: "${STAGE}/licenses", dst: /usr/share/doc/quorate/licenses, type: tree}
  - {expand: true, src: "${STAGE}/README.md", dst: /usr/share/doc/quorate/README.md}
  - {expand: true, src: "${STAGE}/CHANGELOG.md", dst: /usr/share/doc/quorate/CHANGELOG.md}
  - {expand: true, src: "${STAGE}/LICENSE", dst: /usr/share/doc/quorate/copyright}
  - {expand: true, src: "${STAGE}/share/man/man1/*.1.gz", dst: /usr/share/man/man1/}
  - {expand: true, src: "${STAGE}/share/bash-completion/completions/quorate", dst: /usr/share/bash-completion/completions/quorate}
  - {expand: true, src: "${STAGE}/share/fish/vendor_completions.d/quorate.fish", dst: /usr/share/fish/vendor_completions.d/quorate.fish}
  - {expand: true, src: "${STAGE}/share/zsh/site-functions/_quorate", dst: /usr/share/zsh/vendor-completions/_quorate, packager: deb}
  - {expand: true, src: "${STAGE}/share/zsh/site-functions/_quorate", dst: /usr/share/zsh/site-functions/_quorate, packager: rpm}
  - {src: deploy/package/quorate.service, dst: /usr/lib/systemd/system/quorate.service}
  - {src: deploy/package/quorate@.service, dst: /usr/lib/systemd/system/quorate@.service}
  - {src: deploy/package/activemq.xml, dst: /etc/quorate/activemq.xml, type: config|noreplace, file_info: {mode: 0640, group: quorate}}
  - {src: deploy/package/default, dst: /etc/default/quorate, type: config|noreplace, file_info: {mode: 0640, group: quorate}}
  - {src: deploy/package/logrotate, dst: /etc/logrotate.d/quorate, type: config|noreplace}
scripts:
  preinstall: deploy/package/preinstall.sh
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh
