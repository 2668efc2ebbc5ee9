#!/usr/bin/env bash
# Unpacks the etcd of another release of Debian into DIR/usr/bin, from this machine's mirror. It installs nothing.
#
#   unpack-etcd.sh RELEASE DIR      trixie has etcd 3.5
set -euo pipefail
mkdir -p "$2"/apt/{lists/partial,none}
cd "$2/apt"

mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" >sources.list
options=(-q -o "Dir::Etc::SourceList=$PWD/sources.list" -o "Dir::Etc::SourceParts=$PWD/none"
    -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD")
apt-get "${options[@]}" update
apt-get "${options[@]}" download etcd-server etcd-client
for package in *.deb; do dpkg-deb -x "$package" ..; done
