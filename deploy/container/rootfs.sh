#!/bin/sh
# Creates the files of the container image in DIRECTORY, except for the volume /data.
#
#   deploy/container/rootfs.sh BINARY DIRECTORY
set -eu
home=$2/opt/apache-activemq
mkdir -p "$home/bin"
cp "$1" "$2/quorate"
cp -R "$(dirname "$0")/conf" "$home/"
ln -s ../../../quorate "$home/bin/quorate"
ln -s ../../../quorate "$home/bin/activemq"
ln -s ../../data "$home/data"
chmod -R a+rX "$2"
