#!/bin/sh
# Turns new namespaces into a host on which PostgreSQL was just installed. Every change stays in memory.
# Usage: unshare --mount --net --pid --fork debian-host.sh KINE_PROGRAM
set -eu
[ $$ = 1 ]
mount -t proc proc /proc
for folder in /run /var/log /dev/shm; do mount -t tmpfs -o mode=1777 none $folder; done
for folder in /etc /usr/local /var/lib; do
  mkdir -p /run/changes$folder /run/work$folder
  mount -t overlay -o lowerdir=$folder,upperdir=/run/changes$folder,workdir=/run/work$folder none $folder
done
rm -rf /etc/postgresql/* /var/lib/postgresql/*
install -d -o postgres /run/postgresql /run/haproxy /var/log/postgresql
install "$(dirname "$0")/systemctl" /usr/local/sbin/
install "$1" /usr/local/bin/kine
ip link set lo up
version=$(ls /usr/lib/postgresql | sort -n | tail -n 1)
# The data directory is a disk of its own.
mkdir -p "/var/lib/postgresql/$version/main"
mount -t tmpfs none "/var/lib/postgresql/$version/main"
pg_createcluster --locale C.UTF-8 "$version" main
echo 'the host is ready'
# As process 1, this shell reaps the daemons.
sleep 600 &
wait
