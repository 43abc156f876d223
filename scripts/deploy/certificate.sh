#!/bin/sh
# Issues a certificate for the nodes of one machine, or for all pods of a StatefulSet. Needs OpenSSL 3.
#   certificate.sh m1 IP:10.0.0.1,DNS:m1.example
# It writes m1/node.pem, m1/node.key and m1/ca.pem. The first run also creates the certificate
# authority, in the current folder. Keep its ca.key away from the nodes.
set -eu
[ $# -eq 2 ] || { echo "Usage: $0 FOLDER IP:ADDRESS,DNS:NAME,..." >&2; exit 64; }
umask 077

issue() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"
}

[ -e ca.pem ] || issue -days 3650 -subj "/CN=Pontoon CA" \
  -addext "keyUsage=critical,keyCertSign,cRLSign" -keyout ca.key -out ca.pem
mkdir -p "$1"
issue -days 365 -CA ca.pem -CAkey ca.key -subj "/CN=Pontoon node" \
  -addext "basicConstraints=critical,CA:FALSE" -addext "extendedKeyUsage=serverAuth,clientAuth" \
  -addext "subjectAltName=$2,DNS:localhost,IP:127.0.0.1" -keyout "$1/node.key" -out "$1/node.pem"
cp ca.pem "$1/ca.pem"
