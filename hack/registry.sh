#!/bin/sh
# Prepares Debian's docker-registry for a test, with TLS and the login tester:secret. DIR/serve then runs it at 127.0.0.1:PORT.
# Clients need SSL_CERT_DIR=DIR/ca and DOCKER_CONFIG=DIR. Installing the package instead would start a service.
#
#   hack/registry.sh DIR PORT
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
dir=$1 address=127.0.0.1:$2
"$root/hack/debian.sh" "$dir/package" docker-registry
cd "$dir"
mkdir ca
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry -addext subjectAltName=IP:127.0.0.1 \
	-keyout tls.key -out ca/tls.crt 2>/dev/null
# shellcheck disable=SC2016 # a bcrypt hash
echo 'tester:$2y$05$lEwSSanFoRCYQX85Gxr.Y.kUcgICqa2xyTG5Z07q397N3OZZhRC42' >htpasswd
printf '{"auths": {"%s": {"auth": "%s"}}}' "$address" "$(printf tester:secret | base64)" >config.json
cat >registry.yaml <<END
version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: "$dir/storage"}}
http: {addr: "$address", tls: {certificate: "$dir/ca/tls.crt", key: "$dir/tls.key"}}
auth: {htpasswd: {realm: test, path: "$dir/htpasswd"}}
END
# The registry would take variables such as REGISTRY_USER for settings.
printf '#!/bin/sh\nexec env -i "%s/package/usr/bin/docker-registry" serve "%s/registry.yaml"\n' "$dir" "$dir" >serve
chmod +x serve
