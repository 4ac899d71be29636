//go:build unix

package config

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestExposedSecrets(t *testing.T) {
	const (
		properties = `<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"><property name="locations" value="file:${activemq.conf}/credentials.properties"/></bean>`
		jaas       = `<plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins>`
		login      = `activemq { org.apache.activemq.jaas.PropertiesLoginModule required org.apache.activemq.jaas.properties.user="people" org.apache.activemq.jaas.properties.group="groups.properties"; };`
	)
	user := func(password string) string {
		return `<plugins><simpleAuthenticationPlugin><users><authenticationUser username="ann" password="` + password + `" groups="a"/></users></simpleAuthenticationPlugin></plugins>`
	}
	for name, c := range map[string]struct {
		beans, broker string
		files         map[string]string
		want          []string
	}{
		"no secret":           {broker: `<!-- password="old" -->`, files: map[string]string{"unused.properties": "password=admin"}},
		"a literal password":  {broker: user("sesame"), want: []string{"activemq.xml"}},
		"a placeholder":       {beans: properties, broker: user("${ann.login}"), files: map[string]string{"credentials.properties": "ann.login=sesame"}, want: []string{"credentials.properties"}},
		"a file of users":     {broker: jaas, files: map[string]string{"login.config": login, "people": "ann=sesame", "groups.properties": "ann=ann"}, want: []string{"people"}},
		"a key beside a file": {files: map[string]string{"ca.key": "-----BEGIN EC PRIVATE KEY-----", "ca.pem": "-----BEGIN CERTIFICATE-----"}, want: []string{"ca.key"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			chmod := func(path string, mode os.FileMode) {
				if err := os.Chmod(path, mode); err != nil {
					t.Fatal(err)
				}
			}
			write := func(name, text string) {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				chmod(filepath.Join(dir, name), 0o644)
			}
			write("activemq.xml", "<beans>"+c.beans+"<broker>"+c.broker+"</broker></beans>")
			for name, text := range c.files {
				write(name, text)
			}
			cfg, _, err := Load(Sources{File: filepath.Join(dir, "activemq.xml"), Environ: []string{"ACTIVEMQ_CONF=" + dir}})
			if err != nil {
				t.Fatal(err)
			}
			chmod(filepath.Dir(dir), 0o750)
			if got := cfg.ExposedSecrets(); got != nil {
				t.Errorf("below a private directory: %v", got)
			}
			chmod(filepath.Dir(dir), 0o755)
			if chmod(dir, 0o755); !readableByAll(cfg.File) {
				t.Skip("the temporary directory is private")
			}
			var got []string
			for _, path := range cfg.ExposedSecrets() {
				got = append(got, filepath.Base(path))
				chmod(path, 0o640)
			}
			if after := cfg.ExposedSecrets(); !slices.Equal(got, c.want) || after != nil {
				t.Errorf("got %v, want %v; after chmod: %v", got, c.want, after)
			}
		})
	}
}

func TestPlainPorts(t *testing.T) {
	cfg, _, err := Load(Sources{Flags: map[string]string{"stomp": "127.0.0.1:1", "openwire": "0.0.0.0:2", "console": "0.0.0.0:3"}})
	if err != nil {
		t.Fatal(err)
	}
	if got := cfg.PlainPorts(); !slices.Equal(got, []string{"0.0.0.0:2", "0.0.0.0:3"}) {
		t.Errorf("got %v", got)
	}
}
