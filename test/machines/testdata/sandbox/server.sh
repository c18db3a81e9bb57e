#!/bin/sh
# Runs the servers for client.sh: HTTP on port 8080, one that resets each connection on 8081, and an echo on 8082.
set -eu
cd "$(mktemp -d)"
truncate -s 1G large
cat >nginx.conf <<'END'
daemon off; pid pid; events {}
http {
  access_log off;
  client_body_temp_path a; proxy_temp_path b; fastcgi_temp_path c; uwsgi_temp_path d; scgi_temp_path e;
  # Every tenth request fails. Random failures would sometimes exceed the retry budget of 15 %.
  map $connection_requests $fails { ~0$ 1; default 0; }
  server {
    listen 8080;
    location / { return 200 "$http_x_lua\n"; }
    location /flaky { if ($fails) { return 503; } return 200; }
    location /large { root .; }
  }
}
END
socat TCP-LISTEN:8081,fork,linger=0,shut-close 'SYSTEM:read line' &
socat TCP-LISTEN:8082,fork PIPE &
exec nginx -e stderr -p "$PWD" -c nginx.conf
