#!/bin/sh
# A signer command that stores its keys in its own directory.
set -eu
cd "$(dirname "$0")"
case $1 in
create) id=$(openssl rand -hex 8) && openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$id.key" && echo "$id" ;;
public-key) openssl pkey -in "$2.key" -pubout ;;
sign) openssl pkeyutl -sign -inkey "$2.key" ;;
esac
