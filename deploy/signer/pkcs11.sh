#!/bin/sh
# A signer command for isthmus-controlplane --root-key-command. It keeps root CA keys in a PKCS#11 token, through OpenSC.
#
#   PKCS11_MODULE    the HSM's library
#   PKCS11_TOKEN     the token's label
#   PKCS11_PIN_FILE  a file with the user PIN
set -eu
PKCS11_PIN=$(cat "$PKCS11_PIN_FILE")
export PKCS11_PIN

# Standard output is reserved for the result, so pkcs11-tool writes that to a file and its messages to standard error.
tool() {
	pkcs11-tool --module "$PKCS11_MODULE" --token-label "$PKCS11_TOKEN" --login --pin env:PKCS11_PIN "$@" >&2
}
result=$(mktemp)
trap 'rm -f "$result"' EXIT

case $1 in
create)
	id=$(od -An -N8 -tx1 /dev/urandom | tr -d ' ')
	tool --keypairgen --key-type EC:prime256v1 --usage-sign --id "$id" --label "isthmus-root-$id"
	echo "$id" >"$result"
	;;
public-key)
	tool --read-object --type pubkey --id "$2" --output-file "$result"
	;;
sign)
	tool --sign --mechanism ECDSA --id "$2" --output-file "$result"
	;;
*)
	echo "unknown operation $1" >&2
	exit 2
	;;
esac
cat "$result"
