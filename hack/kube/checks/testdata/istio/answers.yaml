# Generated: see README.md. Istio ran with stock Envoy, not its own build.
version: "1.32.2"
cases:
  authorizer-down:
    "client http://web/":
      "503"
    "client http://guest.other/":
      "200 pod=guest:8080 mtls=shop/client host=guest.other path=/ >x-forwarded-proto=http"
  authorizer-http:
    "client http://web/a x-pass:yes x-checked:forged":
      "200 pod=web:8080 mtls=shop/client host=web path=/a >x-checked=/check/a >x-forwarded-proto=http >x-pass=yes"
    "client http://web/a":
      "403 <x-checked=/check/a"
    "client http://web/b":
      "200 pod=web:8080 mtls=shop/client host=web path=/b >x-forwarded-proto=http"
  authorizer-in-pod:
    "client http://web/ x-pass:yes":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-pass=yes"
    "client http://web/":
      "403 <x-checked=/"
  authorizer-tcp:
    "client tcp://web:7000":
      "connected pod=web:7000"
  authorizer-two:
    "client http://web/a x-pass:yes":
      "403"
    "client http://web/c":
      "200 pod=web:8080 mtls=shop/client host=web path=/c >x-forwarded-proto=http"
  authorizer-unknown:
    "client http://web/a":
      "403"
    "client http://web/b":
      "200 pod=web:8080 mtls=shop/client host=web path=/b >x-forwarded-proto=http"
  base-balancing:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
    "client tcp://reviews:7000":
      "connected pod=reviews-v1:7000 | connected pod=reviews-v2:7000"
  base-client-certificate-header:
    "client http://web/ see=>x-forwarded-client-cert":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-client-cert=By=spiffe://cluster.local/ns/shop/sa/web;Hash=RANDOM;Subject=\"\";URI=spiffe://cluster.local/ns/shop/sa/client >x-forwarded-proto=http"
  base-client-without-sidecar:
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "plain tcp://web.shop:7000":
      "connected pod=web:7000"
    "plain https://web.shop/":
      "200 pod=web:8443 host=web.shop path=/ server=server tls=web.shop"
    "plain http://web.shop:8081/":
      "200 pod=web:8081 host=web.shop:8081 path=/ >x-forwarded-proto=http"
    "plain grpc://web.shop:9090/a/b":
      "200 pod=web:9090 host=web.shop:9090 path=/a/b <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
  base-default-retries:
    "client grpc://web:9090/a/b?code=14&until=2":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/a/b?code=14&until=2 <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http attempt=2 proto=HTTP/2.0"
    "client http://web/?reset&until=2":
      "503"
    "client POST http://web/?reset&until=2":
      "503"
  base-envoy-control-headers:
    "client http://web/?delay=300ms x-envoy-upstream-rq-timeout-ms:50":
      "200 pod=web:8080 mtls=shop/client host=web path=/?delay=300ms >x-forwarded-proto=http"
    "client http://web/?status=500&until=2 x-envoy-retry-on:5xx":
      "500 pod=web:8080 mtls=shop/client host=web path=/?status=500&until=2 >x-forwarded-proto=http"
  base-error-responses:
    "client http://web/?status=503":
      "503 pod=web:8080 mtls=shop/client host=web path=/?status=503 >x-forwarded-proto=http"
    "client http://web/?status=500":
      "500 pod=web:8080 mtls=shop/client host=web path=/?status=500 >x-forwarded-proto=http"
    "client http://web/?status=404":
      "404 pod=web:8080 mtls=shop/client host=web path=/?status=404 >x-forwarded-proto=http"
  base-external:
    "client http://api.example.com/":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
    "client https://api.example.com/":
      "200 pod=external:443 host=api.example.com path=/ server=server tls=api.example.com"
    "client tcp://api.example.com:7000":
      "connected pod=external:7000"
    "client http://$external:8090/":
      "200 pod=external:8090 host=$external:8090 path=/"
  base-forged-identity:
    "plain http://web.shop/ x-forwarded-client-cert:URI=spiffe://cluster.local/ns/shop/sa/client":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/ x-forwarded-client-cert:URI=spiffe://cluster.local/ns/shop/sa/client":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  base-headers:
    "client http://web/ x-a:1 x-a:2 x_under:3 cookie:a=1 x-empty:":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >cookie=a=1 >x-a=1,2 >x-empty= >x-forwarded-proto=http >x_under=3"
    "client http://web/ x-forwarded-for:192.0.2.1 x-forwarded-proto:https x-forwarded-host:a":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-for=192.0.2.1 >x-forwarded-host=a >x-forwarded-proto=https"
  base-http10:
    "client http10://web/":
      "426"
  base-loopback-server:
    "client http://$web:8070/":
      "503"
    "web http://127.0.0.1:8070/":
      "200 pod=web:8070 host=127.0.0.1:8070 path=/"
  base-methods:
    "client POST http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client HEAD http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client PATCH http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client OPTIONS http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client PROPFIND http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  base-names:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop.svc/":
      "200 pod=web:8080 mtls=shop/client host=web.shop.svc path=/ >x-forwarded-proto=http"
    "client http://web.shop.svc.cluster.local/":
      "200 pod=web:8080 mtls=shop/client host=web.shop.svc.cluster.local path=/ >x-forwarded-proto=http"
    "client http://web.shop.svc.cluster.local./":
      "200 pod=web:8080 mtls=shop/client host=web.shop.svc.cluster.local. path=/ >x-forwarded-proto=http"
    "client http://WEB:80/":
      "200 pod=web:8080 mtls=shop/client host=WEB:80 path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  base-pod-address:
    "client http://$web:8080/":
      "200 pod=web:8080 host=$web:8080 path=/ >x-forwarded-proto=http"
    "client http://$web:8090/":
      "200 pod=web:8090 host=$web:8090 path=/ >x-forwarded-proto=http"
    "client tcp://$web:7000":
      "connected pod=web:7000"
  base-protocols:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client h2c://web:8082/":
      "200 pod=web:8082 mtls=shop/client host=web:8082 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
    "client grpc://web:9090/shop.Cart/Get":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/shop.Cart/Get <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
    "client tcp://web:7000":
      "connected pod=web:7000"
    "client silent://web:7001":
      "connected pod=web:7001"
    "client https://web/":
      "200 pod=web:8443 host=web path=/ server=server tls=web"
  base-proxy-headers:
    "client http://web/ see=>x-envoy-attempt-count,<server":
      "200 pod=web:8080 mtls=shop/client host=web path=/ <server=envoy >x-envoy-attempt-count=1 >x-forwarded-proto=http"
    "client http://plain.outside/ see=>x-isthmus-peer":
      "200 pod=plain:8080 host=plain.outside path=/ >x-forwarded-proto=http"
  base-proxy-ports:
    "plain tcp://$web:15001":
      "closed"
    "plain tcp://$web:15006":
      "closed"
    "plain http://$web:15000/ready":
      "503"
  base-request-id:
    "client http://web/ see=>x-request-id":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-request-id=RANDOM"
    "client http://web/ x-request-id:mine see=>x-request-id":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-request-id=mine"
  base-self:
    "web http://web/":
      "200 pod=web:8080 mtls=shop/web host=web path=/ >x-forwarded-proto=http"
    "web http://$web:8080/":
      "200 pod=web:8080 host=$web:8080 path=/"
    "web tcp://web:7000":
      "connected pod=web:7000"
  base-server-without-sidecar:
    "client http://plain.outside/":
      "200 pod=plain:8080 host=plain.outside path=/ >x-forwarded-proto=http"
    "client tcp://plain.outside:7000":
      "connected pod=plain:7000"
  base-sidecar-ready:
    "client http://127.0.0.1:15020/healthz/ready":
      "200"
    "client http://127.0.0.1:15021/healthz/ready":
      "200"
  base-trace-headers:
    "client http://web/ see=>traceparent":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/ x-b3-traceid:463ac35c9f6413ad x-b3-spanid:a2fb4a1d1a96d312 see=>x-b3-traceid,>x-b3-spanid":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-b3-spanid=RANDOM >x-b3-traceid=RANDOM >x-forwarded-proto=http"
  base-undeclared-ports:
    "client http://web:8081/":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/ >x-forwarded-proto=http"
    "client h2c://web:8081/":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
    "client tcp://web:7002":
      "connected pod=web:7002"
  base-version-conversion:
    "client h2c://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web:8082/":
      "200 pod=web:8082 mtls=shop/client host=web:8082 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  base-websocket:
    "client http://web/chat connection:upgrade upgrade:websocket":
      "101 pod=web:8080 mtls=shop/client host=web path=/chat <upgrade=websocket >upgrade=websocket >x-forwarded-proto=http"
    "client http://web:8081/chat connection:upgrade upgrade:websocket":
      "101 pod=web:8081 mtls=shop/client host=web:8081 path=/chat <upgrade=websocket >upgrade=websocket >x-forwarded-proto=http"
  egress-http:
    "client http://out.example.com/":
      "200 pod=external:80 host=out.example.com path=/ >x-forwarded-for=$client >x-forwarded-proto=http >x-via=egress"
  egress-mutual:
    "client http://out-mutual.example.com/":
      "200 pod=external:9443 mtls=shop/client host=out-mutual.example.com path=/ >x-forwarded-for=$client >x-forwarded-proto=https client=partner tls=out-mutual.example.com"
    "plain https://out-mutual.example.com/ via=egress.istio-system":
      "closed"
  egress-no-secret:
    "client http://out-no-secret.example.com/":
      "503"
    "plain https://out-no-secret.example.com/ via=egress.istio-system":
      "closed"
  egress-passthrough:
    "client https://through.example.com/":
      "200 pod=external:8443 host=through.example.com path=/ server=server tls=through.example.com"
  egress-simple:
    "client http://out-simple.example.com/":
      "200 pod=external:443 mtls=shop/client host=out-simple.example.com path=/ >x-forwarded-for=$client >x-forwarded-proto=https tls=out-simple.example.com"
    "plain https://out-simple.example.com/ via=egress.istio-system":
      "closed"
  egress-tenant-rule:
    "client http://out-tenant.example.com/":
      "200 pod=external:9443 mtls=shop/client host=out-tenant.example.com path=/ >x-forwarded-for=$client >x-forwarded-proto=https client=partner tls=out-tenant.example.com"
    "plain https://out-tenant.example.com/ via=egress.istio-system":
      "closed"
  egress-wrong-ca:
    "client http://out-wrong-ca.example.com/":
      "503"
    "plain https://out-wrong-ca.example.com/ via=egress.istio-system":
      "closed"
  entry-address:
    "client tcp://$second:5000":
      "connected pod=external:7000"
  entry-cluster-local:
    "client http://reviews/":
      "200 pod=external:80 host=reviews path=/ >x-forwarded-proto=http"
  entry-default-export:
    "client https://mine.example.com/":
      "200 pod=external:443 host=mine.example.com path=/ server=server tls=mine.example.com"
    "guest https://mine.example.com/":
      "closed"
    "guest tcp://web.shop:7000":
      "closed"
  entry-dns-endpoints:
    "client http://front.example.com/":
      "200 pod=external:8081 host=front.example.com path=/ >x-forwarded-proto=http"
  entry-dns:
    "client http://api.example.com/":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
    "client https://api.example.com/":
      "200 pod=external:443 host=api.example.com path=/ server=server tls=api.example.com"
    "client http://api.example.com:8090/":
      "closed"
    "guest http://api.example.com/":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
  entry-export:
    "client https://mine.example.com/":
      "200 pod=external:443 host=mine.example.com path=/ server=server tls=mine.example.com"
    "guest https://mine.example.com/":
      "closed"
  entry-loopback-route:
    "client http://reviews/":
      "200 pod=client:8070 host=reviews path=/ >x-forwarded-proto=http"
  entry-mutual-to-address:
    "client http://pod.example.com/":
      "200 pod=web:8080 mtls=shop/client host=pod.example.com path=/ >x-forwarded-proto=http"
  entry-mutual-to-only-address:
    "client http://$web:8090/":
      "200 pod=web:8090 mtls=shop/client host=$web:8090 path=/ >x-forwarded-proto=http"
  entry-none-other-address:
    "client http://none.example.com/ via=$plain":
      "200 pod=plain:80 host=none.example.com path=/ >x-forwarded-proto=http"
  entry-none:
    "client http://none.example.com/":
      "200 pod=external:80 host=none.example.com path=/ >x-forwarded-proto=http"
    "client https://none.example.com/":
      "200 pod=external:443 host=none.example.com path=/ server=server tls=none.example.com"
  entry-other-sni:
    "client https://api.example.com/ sni=cdn.example.com":
      "closed"
    "client http://cdn.example.com/ via=api.example.com":
      "502"
  entry-range-route:
    "client tcp://$second:7000":
      "connected pod=web:7000"
  entry-range:
    "client tcp://$second:7000":
      "connected pod=external:7000"
    "client tcp://$external:7000":
      "closed"
    "client tcp://$second:7002":
      "closed"
  entry-registry-only:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://api.example.com/":
      "502"
    "client https://api.example.com/":
      "closed"
    "client tcp://$external:7000":
      "closed"
    "client http://$web:8090/":
      "closed"
  entry-route:
    "client http://slow.example.com/?delay=1s":
      "504"
  entry-selects-pods:
    "client http://pods.example.com/":
      "200 pod=web:8080 mtls=shop/client host=pods.example.com path=/ >x-forwarded-proto=http"
  entry-service-endpoint:
    "client http://inner.example.com/":
      "200 pod=plain:8080 host=inner.example.com path=/ >x-forwarded-proto=http"
  entry-split-ports:
    "client http://split.example.com/":
      "200 pod=external:80 host=split.example.com path=/ >x-forwarded-proto=http"
    "client https://split.example.com/":
      "200 pod=external:443 host=split.example.com path=/ server=server tls=split.example.com"
  entry-static:
    "client http://static.example.com/":
      "200 pod=external:8090 host=static.example.com path=/ >x-forwarded-proto=http"
  entry-subsets:
    "client http://sets.example.com/":
      "200 pod=external:8090 host=sets.example.com path=/ >x-forwarded-proto=http"
  entry-tcp-captures:
    "client tcp://$plain:7000":
      "connected pod=external:7000"
  entry-tcp-without-address:
    "client tcp://queue.example.com:7000":
      "connected pod=external:7000"
    "client tcp://$external:7000":
      "connected pod=external:7000"
  entry-two-namespaces:
    "client http://both.example.com/":
      "200 pod=external:8081 host=both.example.com path=/ >x-forwarded-proto=http"
    "guest http://both.example.com/":
      "200 pod=external:8082 host=both.example.com path=/ >x-forwarded-proto=http"
  entry-unlisted-port:
    "client http://api.example.com/":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
    "client tcp://api.example.com:7000":
      "connected pod=external:7000"
  entry-wildcard:
    "client http://a.cdn.example.com/":
      "200 pod=external:80 host=a.cdn.example.com path=/ >x-forwarded-proto=http"
    "client https://a.b.cdn.example.com/":
      "200 pod=external:443 host=a.b.cdn.example.com path=/ server=server tls=a.b.cdn.example.com"
    "client https://cdn.example.com/":
      "closed"
    "client https://a.cdn.example.com/ via=$external":
      "200 pod=external:443 host=a.cdn.example.com path=/ server=server tls=a.cdn.example.com"
  entry-without-dns:
    "client http://only.example.org/":
      "unresolved"
  filter-lua:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-lua=1"
    "client http://guest.other/":
      "200 pod=guest:8080 mtls=shop/client host=guest.other path=/ >x-forwarded-proto=http"
  filter-missing-anchor:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  filter-outbound:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-lua=1"
  filter-undeclared-port:
    "client http://web:8081/":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/ >x-forwarded-proto=http >x-lua=1"
    "client tcp://web:7002":
      "connected pod=web:7002"
  filter-wasm:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  gateway-claim-header-route:
    "plain http://sub.example.com/ via=ingress.istio-system jwt=$alice":
      "200 pod=web:8080 mtls=istio-system/ingress host=sub.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http >x-sub=alice"
    "plain http://sub.example.com/ via=ingress.istio-system jwt=$bob":
      "404"
  gateway-claim-route:
    "plain http://claims.example.com/ via=ingress.istio-system jwt=$alice":
      "200 pod=web:8080 mtls=istio-system/ingress host=claims.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://claims.example.com/ via=ingress.istio-system jwt=$bob":
      "404"
    "plain http://claims.example.com/ via=ingress.istio-system jwt=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
  gateway-cors-and-policy:
    "plain OPTIONS http://cors.example.com/ via=ingress.istio-system origin:https://a.test access-control-request-method:PUT":
      "403"
    "plain http://cors.example.com/ via=ingress.istio-system origin:https://a.test":
      "403"
  gateway-disable-tls:
    "plain http://headers.example.com/ via=ingress.istio-system see=>x-envoy-external-address":
      "200 pod=web:8080 host=headers.example.com path=/ >x-envoy-external-address=$plain >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://headers.example.com/old via=ingress.istio-system":
      "200 pod=web:8080 host=headers.example.com path=/new >x-envoy-original-path=/old >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-forwarded-headers:
    "plain http://headers.example.com/ via=ingress.istio-system x-forwarded-for:192.0.2.1 x-forwarded-proto:https":
      "200 pod=web:8080 mtls=istio-system/ingress host=headers.example.com path=/ >x-forwarded-for=192.0.2.1,$plain >x-forwarded-proto=http"
    "plain http://headers.example.com/ via=ingress.istio-system x-forwarded-host:a x-real-ip:192.0.2.1 x_under:1":
      "200 pod=web:8080 mtls=istio-system/ingress host=headers.example.com path=/ >x-forwarded-for=$plain >x-forwarded-host=a >x-forwarded-proto=http >x-real-ip=192.0.2.1 >x_under=1"
    "plain http://headers.example.com/ via=ingress.istio-system x-request-id:mine see=>x-request-id,>x-envoy-external-address":
      "200 pod=web:8080 mtls=istio-system/ingress host=headers.example.com path=/ >x-envoy-external-address=$plain >x-forwarded-for=$plain >x-forwarded-proto=http >x-request-id=RANDOM"
  gateway-from-sidecar:
    "client http://inside.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=inside.example.com path=/ >x-forwarded-for=$client >x-forwarded-proto=http"
  gateway-hosts:
    "plain http://a.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=a.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://A.example.com:81/ via=ingress.istio-system:80":
      "200 pod=web:8080 mtls=istio-system/ingress host=A.example.com:81 path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://b.example.com/ via=ingress.istio-system":
      "404"
    "plain h2c://a.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=a.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-https:
    "plain https://tls.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=tls.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
    "plain http://tls.example.com/a?b via=ingress.istio-system":
      "301 <location=https://tls.example.com/a?b"
    "plain https://tls.example.com/ via=ingress.istio-system sni=b.example.org":
      "closed"
    "plain https://b.example.com/ via=ingress.istio-system sni=tls.example.com":
      "404 server=gateway"
  gateway-kubernetes-ingress:
    "plain http://old.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=old.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-match-gateways:
    "plain http://dual.example.com/ via=ingress.istio-system":
      "200 pod=guest:8080 mtls=istio-system/ingress host=dual.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  gateway-merged-routes:
    "plain http://merged.example.com/a via=ingress.istio-system":
      "200 pod=guest:8080 mtls=istio-system/ingress host=merged.example.com path=/a >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://merged.example.com/b via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=merged.example.com path=/b >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-missing-secret:
    "plain https://lost.example.com/ via=ingress.istio-system":
      "closed"
  gateway-mutual-header:
    "plain https://who.example.com/ via=ingress.istio-system cert=partner":
      "200 pod=web:8080 mtls=istio-system/ingress host=who.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
  gateway-mutual-names:
    "plain https://names.example.com/ via=ingress.istio-system cert=partner":
      "200 pod=web:8080 mtls=istio-system/ingress host=names.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
    "plain https://names.example.com/ via=ingress.istio-system cert=server":
      "closed"
  gateway-mutual:
    "plain https://b2b.example.com/ via=ingress.istio-system cert=partner":
      "200 pod=web:8080 mtls=istio-system/ingress host=b2b.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
    "plain https://b2b.example.com/ via=ingress.istio-system cert=impostor":
      "closed"
    "plain https://b2b.example.com/ via=ingress.istio-system":
      "closed"
  gateway-namespace-hosts:
    "plain http://a.example.org/ via=ingress.istio-system":
      "404"
    "plain http://b.example.org/ via=ingress.istio-system":
      "200 pod=guest:8080 mtls=istio-system/ingress host=b.example.org path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-no-route:
    "plain http://a.example.com/ via=ingress.istio-system":
      "404"
    "plain https://a.example.com/ via=ingress.istio-system":
      "closed"
  gateway-optional-mutual:
    "plain https://maybe.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=maybe.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
    "plain https://maybe.example.com/ via=ingress.istio-system cert=impostor":
      "closed"
  gateway-passthrough:
    "plain https://pass.example.com/ via=ingress.istio-system":
      "200 pod=web:8443 host=pass.example.com path=/ server=server tls=pass.example.com"
    "plain https://b.example.org/ via=ingress.istio-system":
      "closed"
  gateway-paths:
    "plain http://paths.example.com/old/a via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=paths.example.com path=/new/a >x-envoy-original-path=/old/a >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://paths.example.com/a//b%2fc/../d via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=paths.example.com path=/a//d >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-policy:
    "plain http://open.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=open.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://staff.example.com/ via=ingress.istio-system x-forwarded-for:192.0.2.1":
      "403"
    "plain http://staff.example.com:80/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=staff.example.com:80 path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-principal:
    "plain http://only.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=only.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "client http://web/":
      "403"
  gateway-private-route:
    "plain http://private.example.com/ via=ingress.istio-system":
      "404"
  gateway-redirect-on-https:
    "plain https://again.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=again.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
  gateway-remote-address-behind:
    "plain http://behind.example.com/ via=ingress.istio-system":
      "403"
  gateway-streams:
    "plain grpc://streams.example.com/shop.Cart/Get via=ingress.istio-system":
      "200 pod=web:9090 mtls=istio-system/ingress host=streams.example.com path=/shop.Cart/Get <grpc-status=0 >content-type=application/grpc >x-forwarded-for=$plain >x-forwarded-proto=http proto=HTTP/2.0"
    "plain http://streams.example.com/ via=ingress.istio-system connection:upgrade upgrade:websocket":
      "101 pod=web:8080 mtls=istio-system/ingress host=streams.example.com path=/ <upgrade=websocket >upgrade=websocket >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-target-port:
    "plain http://target.example.org/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=target.example.org path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-tcp-to-http-port:
    "plain https://bytes.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=bytes.example.com path=/ >x-forwarded-proto=https server=gateway"
  gateway-tcp:
    "plain silent://ingress.istio-system:31400":
      "connected pod=web:7001"
  gateway-tls-backend:
    "plain http://backend.example.com/ via=ingress.istio-system":
      "200 pod=web:8443 host=backend.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http tls=backend.example.com"
  gateway-tls-to-tcp:
    "plain https://raw.example.com/ via=ingress.istio-system":
      "200 pod=plain:8080 host=raw.example.com path=/ server=gateway"
  gateway-trace-header:
    "plain http://traced.example.com/ via=ingress.istio-system tracestate:a=1":
      "200 pod=guest:8080 mtls=istio-system/ingress host=traced.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  gateway-two-certificates:
    "plain https://c1.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=c1.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
    "plain https://c2.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=c2.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=server"
    "plain https://c2.example.com/ via=ingress.istio-system sni=c1.example.com":
      "404 server=gateway"
  gateway-wildcard-route:
    "plain http://one.example.com/a via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=one.example.com path=/a >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://one.example.com/b via=ingress.istio-system":
      "404"
    "plain http://two.example.com/ via=ingress.istio-system":
      "200 pod=guest:8080 mtls=istio-system/ingress host=two.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain http://two.example.org/ via=ingress.istio-system":
      "404"
  grpcroute-method:
    "client grpc://web:9090/shop.Cart/Get":
      "200 pod=reviews-v1:9090 mtls=shop/client host=web:9090 path=/shop.Cart/Get <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0 | 200 pod=reviews-v2:9090 mtls=shop/client host=web:9090 path=/shop.Cart/Get <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
    "client grpc://web:9090/shop.Cart/Set":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/shop.Cart/Set <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
  host-at-entry-address:
    "client http://api.example.com/ via=$second":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
    "client http://routed.example.com/ via=$second":
      "200 pod=web:8080 mtls=shop/client host=routed.example.com path=/ >x-forwarded-proto=http"
  host-of-other-service:
    "client http://web/ via=guest.other":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  host-of-second-entry:
    "client http://second.example.com/ via=$second":
      "200 pod=plain:8080 host=second.example.com path=/ >x-forwarded-proto=http"
  host-of-service-at-external:
    "client http://web/ via=$external":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web/ via=$external":
      "200 pod=external:80 host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/ via=$external":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  host-of-service-at-pod:
    "client http://web/ via=$web":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web.shop.svc.cluster.local/ via=$web":
      "200 pod=web:8080 mtls=shop/client host=web.shop.svc.cluster.local path=/ >x-forwarded-proto=http"
    "client grpc://web.shop:9090/a/b via=$web":
      "200 pod=web:9090 mtls=shop/client host=web.shop:9090 path=/a/b <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
  host-public-in-mesh:
    "client http://www.example.com/":
      "200 pod=web:8080 mtls=shop/client host=www.example.com path=/ >x-forwarded-proto=http"
    "guest http://www.example.com/":
      "200 pod=web:8080 mtls=other/guest host=www.example.com path=/ >x-forwarded-proto=http"
    "plain http://www.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=www.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  host-registry-only:
    "client http://api.example.com/ via=$external":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
    "client https://api.example.com/ via=$external":
      "200 pod=external:443 host=api.example.com path=/ server=server tls=api.example.com"
    "client http://api.example.com/ via=$plain":
      "200 pod=external:80 host=api.example.com path=/ >x-forwarded-proto=http"
    "client https://cdn.example.com/":
      "closed"
  host-tls-origination:
    "client http://pay.example.com/ via=$external":
      "200 pod=external:443 host=pay.example.com path=/ >x-forwarded-proto=http tls=pay.example.com"
  host-unknown-at-service:
    "client http://shop.example.com/ via=web":
      "200 pod=web:8080 host=shop.example.com path=/ >x-forwarded-proto=http"
  httproute-allowed-namespaces:
    "plain http://guest.example.com/ via=public.shop":
      "404"
    "plain https://guest.example.com/ via=public.shop":
      "200 pod=guest:8080 mtls=shop/public-istio host=guest.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
  httproute-beside-virtual-service:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web:8082/":
      "200 pod=guest:8080 mtls=shop/client host=web:8082 path=/ >x-forwarded-proto=http"
  httproute-conditions:
    "client http://web/ x-a:1":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-a=1 >x-forwarded-proto=http"
    "client http://web/?a=1":
      "200 pod=web:8080 mtls=shop/client host=web path=/?a=1 >x-forwarded-proto=http"
    "client PUT http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/":
      "404"
    "client http://web:8082/":
      "200 pod=web:8082 mtls=shop/client host=web:8082 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  httproute-consumer:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=guest:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  httproute-entry-parent:
    "client http://parent.example.com/":
      "200 pod=web:8080 mtls=shop/client host=parent.example.com path=/ >x-forwarded-proto=http"
  httproute-gateway:
    "plain http://app.example.com/ via=public.shop":
      "200 pod=web:8080 mtls=shop/public-istio host=app.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "plain https://app.example.com/ via=public.shop":
      "200 pod=web:8080 mtls=shop/public-istio host=app.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
    "plain http://b.example.com/ via=public.shop":
      "404"
  httproute-grant:
    "plain http://grant.example.com/ via=public.shop":
      "200 pod=guest:8080 mtls=shop/public-istio host=grant.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  httproute-headers:
    "client http://web/ x-a:old x-b:old":
      "200 pod=web:8080 mtls=shop/client host=web path=/ <x-c=new >x-a=old,new >x-forwarded-proto=http"
  httproute-hostname-backend:
    "client http://web/":
      "200 pod=external:80 host=web path=/ >x-forwarded-proto=http"
  httproute-listener:
    "plain http://one.example.com/ via=public.shop":
      "404"
    "plain https://one.example.com/ via=public.shop":
      "200 pod=web:8080 mtls=shop/public-istio host=one.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=https server=gateway"
  httproute-missing-backend:
    "client http://web/":
      "500"
  httproute-policy:
    "plain http://guarded.example.com/admin via=public.shop":
      "403"
    "plain http://guarded.example.com/ via=public.shop":
      "200 pod=web:8080 mtls=shop/public-istio host=guarded.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "client http://web/admin":
      "200 pod=web:8080 mtls=shop/client host=web path=/admin >x-forwarded-proto=http"
  httproute-prefix:
    "client http://web/a":
      "200 pod=reviews-v1:8080 mtls=shop/client host=web path=/a >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=web path=/a >x-forwarded-proto=http"
    "client http://web/a/b":
      "200 pod=reviews-v1:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/ab":
      "200 pod=web:8080 mtls=shop/client host=web path=/ab >x-forwarded-proto=http"
  httproute-redirect:
    "client http://web/a?b":
      "302 <location=https://next.example.com/a?b"
  httproute-regex:
    "client http://web/a/b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/a/c":
      "200 pod=reviews-v1:8080 mtls=shop/client host=web path=/a/c >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=web path=/a/c >x-forwarded-proto=http"
  httproute-rewrite:
    "client http://web/old":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-envoy-original-path=/old >x-forwarded-proto=http"
    "client http://web/old/a":
      "200 pod=web:8080 mtls=shop/client host=web path=/a >x-envoy-original-path=/old/a >x-forwarded-proto=http"
  httproute-timeout:
    "client http://web/?delay=1s":
      "504"
  httproute-without-grant:
    "plain http://far.example.com/ via=public.shop":
      "500"
  jwt-audience-condition:
    "client http://web.shop/ jwt=$alice":
      "403"
    "client http://web.shop/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/":
      "403"
  jwt-audiences:
    "client http://web/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/ jwt=$bob":
      "403 <www-authenticate=error=\"invalid_token\""
  jwt-claim-headers:
    "client http://web/ jwt=$alice x-sub:forged":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-org=one >x-sub=alice"
    "client http://web/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-sub=bob"
  jwt-claim-present:
    "client http://web.shop/ jwt=$alice":
      "403"
    "client http://web.shop/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/":
      "403"
  jwt-deny-anonymous:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/":
      "403"
    "client http://web.shop/health":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/health >x-forwarded-proto=http"
  jwt-fetched-keys:
    "client http://web/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/ jwt=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
  jwt-forged-claim-header:
    "client http://web/ x-sub:forged":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  jwt-forward:
    "client http://web/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >authorization=Bearer $alice >x-forwarded-proto=http"
  jwt-from-cookie:
    "client http://web/ cookie:session=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >cookie=session=$alice >x-forwarded-proto=http"
    "client http://web/ cookie:session=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
  jwt-from-header:
    "client http://web/ x-token:t=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/ x-token:t=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
    "client http://web/ x-token:$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-token=$alice"
    "client http://web/ jwt=$forged":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >authorization=Bearer $forged >x-forwarded-proto=http"
  jwt-from-parameter:
    "client http://web/?token=$alice&a=1":
      "200 pod=web:8080 mtls=shop/client host=web path=/?a=1 >x-forwarded-proto=http"
    "client http://web/?token=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
  jwt-keys-over-http:
    "client http://web/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  jwt-list-claim:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "403"
    "client http://web.shop/":
      "403"
  jwt-nested-claim:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "403"
    "client http://web.shop/":
      "403"
  jwt-payload-header:
    "client http://web/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-payload=eyJpc3MiOiJsb2dpbiIsInN1YiI6ImJvYiIsImF1ZCI6WyJvdGhlciJdLCJncm91cHMiOlsiZGV2Il0sInNjb3BlIjoicmVhZCIsInJvbGVzIjoiYXVkaXQgcGF5In0"
    "client http://web/ x-payload:forged":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  jwt-preflight:
    "client OPTIONS http://web/ jwt=$forged origin:https://a.test access-control-request-method:PUT":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >access-control-request-method=PUT >authorization=Bearer $forged >origin=https://a.test >x-forwarded-proto=http"
  jwt-presenter:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "403"
    "client http://web.shop/":
      "403"
  jwt-principal-wildcards:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "403"
    "client http://web.shop/":
      "403"
  jwt-principal:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "403"
    "client http://web.shop/":
      "403"
  jwt-required:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/":
      "403"
  jwt-scope:
    "client http://web.shop/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ jwt=$bob":
      "403"
    "client http://web.shop/":
      "403"
  jwt-split-claim:
    "client http://web.shop/ jwt=$alice":
      "403"
    "client http://web.shop/ jwt=$bob":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/":
      "403"
  jwt-two-issuers:
    "client http://web/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/ jwt=$carol":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/?access_token=$forged jwt=$carol":
      "401 <www-authenticate=error=\"invalid_token\""
  jwt-undeclared-port:
    "client http://web:8081/ jwt=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
    "client tcp://web:7002":
      "connected pod=web:7002"
  jwt-verification:
    "client http://web/ jwt=$alice":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://web/ jwt=$expired":
      "401 <www-authenticate=error=\"invalid_token\""
    "client http://web/ jwt=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
    "client http://web/ jwt=$carol":
      "401 <www-authenticate=error=\"invalid_token\""
    "client http://web/ jwt=text":
      "401 <www-authenticate=error=\"invalid_token\""
    "client http://web/ authorization:Basic":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >authorization=Basic >x-forwarded-proto=http"
    "client http://web/?access_token=$forged":
      "401 <www-authenticate=error=\"invalid_token\""
    "client tcp://web:7000":
      "connected pod=web:7000"
  mtls-disable-with-policy:
    "client http://web/":
      "403"
  mtls-disable:
    "client http://web/":
      "200 pod=web:8080 host=web path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "connected pod=web:7000"
  mtls-mesh-wide:
    "plain http://web.shop/":
      "closed"
    "plain http://guest.other/":
      "200 pod=guest:8080 host=guest.other path=/ >x-forwarded-proto=http"
    "client http://plain.outside/":
      "200 pod=plain:8080 host=plain.outside path=/ >x-forwarded-proto=http"
  mtls-not-automatic:
    "client http://web/":
      "200 pod=web:8080 host=web path=/ >x-forwarded-proto=http"
  mtls-one-strict-port:
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://$web:8090/":
      "closed"
    "plain tcp://web.shop:7000":
      "closed"
  mtls-ports:
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://$web:8090/":
      "200 pod=web:8090 host=$web:8090 path=/ >x-forwarded-proto=http"
    "plain tcp://web.shop:7000":
      "closed"
  mtls-root-selector:
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
  mtls-strict:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client silent://web:7001":
      "connected pod=web:7001"
    "client tcp://web:7002":
      "connected pod=web:7002"
    "plain http://web.shop/":
      "closed"
    "plain tcp://web.shop:7000":
      "closed"
    "plain https://web.shop/":
      "closed"
    "plain http://$web:8090/":
      "closed"
    "client http://$web:8090/":
      "closed"
    "plain http://guest.other/":
      "200 pod=guest:8080 host=guest.other path=/ >x-forwarded-proto=http"
  mtls-two-policies:
    "plain http://web.shop/":
      "closed"
  mtls-workload:
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://reviews.shop/":
      "closed"
  originate-mutual:
    "client http://mutual.example.com/":
      "200 pod=external:9443 host=mutual.example.com path=/ >x-forwarded-proto=http client=partner tls=mutual.example.com"
  originate-no-secret:
    "client http://no-secret.example.com/":
      "503"
  originate-no-selector:
    "client http://all.example.com/":
      "200 pod=external:80 host=all.example.com path=/ >x-forwarded-proto=http"
  originate-other-sni:
    "client http://other-sni.example.com/":
      "200 pod=external:443 host=other-sni.example.com path=/ >x-forwarded-proto=http tls=a.example.org"
  originate-simple:
    "client http://simple.example.com/":
      "200 pod=external:443 host=simple.example.com path=/ >x-forwarded-proto=http tls=simple.example.com"
  originate-system-ca:
    "client http://system-ca.example.com/":
      "503"
  originate-unreadable-secret:
    "guest http://unread.example.com/":
      "503"
  originate-unverified:
    "client http://unverified.example.com/":
      "200 pod=external:443 host=unverified.example.com path=/ >x-forwarded-proto=http tls=unverified.example.com"
  originate-wrong-ca:
    "client http://wrong-ca.example.com/":
      "503"
  originate-wrong-name:
    "client http://wrong-name.example.com/":
      "503"
  path-decode-slashes:
    "client http://web/a%2f%2Fb":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/a%5cb":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/a%2f..%2fb":
      "200 pod=web:8080 mtls=shop/client host=web path=/b >x-forwarded-proto=http"
    "client http://web/a%252fb":
      "200 pod=web:8080 mtls=shop/client host=web path=/a%252fb >x-forwarded-proto=http"
  path-default:
    "client http://web/a/../b":
      "200 pod=web:8080 mtls=shop/client host=web path=/b >x-forwarded-proto=http"
    "client http://web/a/./b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/a//b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a//b >x-forwarded-proto=http"
    "client http://web/a%2fb":
      "200 pod=web:8080 mtls=shop/client host=web path=/a%2fb >x-forwarded-proto=http"
    "client http://web/a\\b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/%61%2e%2e":
      "200 pod=web:8080 mtls=shop/client host=web path=/a.. >x-forwarded-proto=http"
    "client http://web/a;b?c=/../d":
      "200 pod=web:8080 mtls=shop/client host=web path=/a;b?c=/../d >x-forwarded-proto=http"
  path-fragment:
    "client http://web/a#b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a >x-forwarded-proto=http"
  path-merge-slashes:
    "client http://web/a//b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web//a":
      "200 pod=web:8080 mtls=shop/client host=web path=/a >x-forwarded-proto=http"
    "client http://web/a%2f%2fb":
      "200 pod=web:8080 mtls=shop/client host=web path=/a%2f%2fb >x-forwarded-proto=http"
  path-none:
    "client http://web/a/../b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/../b >x-forwarded-proto=http"
    "client http://web/a//b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a//b >x-forwarded-proto=http"
  path-null:
    "client http://web/a%00b":
      "400"
  policy-address:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "client tcp://web.shop:7000":
      "connected pod=web:7000"
    "guest tcp://web.shop:7000":
      "closed"
    "plain tcp://web.shop:7000":
      "connected pod=web:7000"
  policy-allow-all:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "client tcp://web:7002":
      "connected pod=web:7002"
  policy-allow-nothing:
    "client http://web.shop/ see=body":
      "403 body=RBAC: access denied"
    "client tcp://web.shop:7000":
      "closed"
    "client grpc://web:9090/a/b":
      "200 <grpc-status=7"
    "client http://$web:8090/":
      "403"
    "client http://guest.other/":
      "200 pod=guest:8080 mtls=shop/client host=guest.other path=/ >x-forwarded-proto=http"
  policy-audit:
    "client http://web.shop/a":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/a >x-forwarded-proto=http"
    "client http://web.shop/b":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/b >x-forwarded-proto=http"
    "client tcp://web:7002":
      "connected pod=web:7002"
  policy-deny-all:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "closed"
  policy-deny-before-allow:
    "client http://web/a":
      "200 pod=web:8080 mtls=shop/client host=web path=/a >x-forwarded-proto=http"
    "client http://web/b":
      "200 pod=web:8080 mtls=shop/client host=web path=/b >x-forwarded-proto=http"
    "client http://web/c":
      "403"
    "client http://web/admin":
      "403"
    "client http://reviews/a":
      "403"
  policy-deny-method:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client POST http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "closed"
    "client tcp://web:7002":
      "closed"
  policy-deny-other-namespaces:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-deny-path-without-service:
    "client http://$web:8090/admin":
      "403"
    "client http://$web:8090/":
      "200 pod=web:8090 host=$web:8090 path=/ >x-forwarded-proto=http"
    "plain http://$web:8081/admin":
      "403"
  policy-deny-path:
    "client http://web.shop/admin":
      "403"
    "client http://web.shop/x/../admin":
      "403"
    "client http://web.shop/%61dmin":
      "403"
    "client http://web.shop//admin":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=//admin >x-forwarded-proto=http"
    "client http://web.shop/ADMIN":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ADMIN >x-forwarded-proto=http"
    "client http://web.shop/admin;a":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/admin;a >x-forwarded-proto=http"
    "plain http://web.shop/./admin":
      "403"
    "client tcp://web.shop:7000":
      "connected pod=web:7000"
  policy-deny-plaintext:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
  policy-deny-principal-prefix:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "guest tcp://web.shop:7000":
      "closed"
  policy-deny-principal:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "client tcp://web.shop:7000":
      "connected pod=web:7000"
    "guest tcp://web.shop:7000":
      "closed"
    "plain tcp://web.shop:7000":
      "connected pod=web:7000"
  policy-deny-remote-address:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop/ x-forwarded-for:192.0.2.1":
      "403"
  policy-deny-repeated-header:
    "client http://web.shop/ x-team:red":
      "403"
    "client http://web.shop/ x-team:blue x-team:red":
      "403"
  policy-domain-alias:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
  policy-dry-run:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "connected pod=web:7000"
  policy-grpc-method:
    "client grpc://web:9090/shop.Cart/Get":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/shop.Cart/Get <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
    "client grpc://web:9090/shop.Cart/Set":
      "200 <grpc-status=7"
  policy-header-present:
    "client http://web.shop/ x-team:red":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http >x-team=red"
    "client http://web.shop/ x-team:":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http >x-team="
    "client http://web.shop/":
      "403"
  policy-header:
    "client http://web.shop/ x-team:red":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http >x-team=red"
    "client http://web.shop/ x-team:blues":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http >x-team=blues"
    "client http://web.shop/ x-team:RED":
      "403"
    "client http://web.shop/":
      "403"
  policy-hosts:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://WEB.shop/":
      "200 pod=web:8080 mtls=shop/client host=WEB.shop path=/ >x-forwarded-proto=http"
    "client http://web.shop:80/":
      "403"
    "client http://web.shop.svc.cluster.local/":
      "200 pod=web:8080 mtls=shop/client host=web.shop.svc.cluster.local path=/ >x-forwarded-proto=http"
    "client http://web/":
      "403"
  policy-method:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client POST http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "closed"
    "client http://web:8081/":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/ >x-forwarded-proto=http"
    "client tcp://web:7002":
      "closed"
  policy-namespace-wildcards:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-namespace:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "closed"
    "guest tcp://web.shop:7000":
      "connected pod=web:7000"
    "plain tcp://web.shop:7000":
      "closed"
  policy-not-address:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-not-header:
    "client http://web.shop/ x-team:red":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http >x-team=red"
    "client http://web.shop/":
      "403"
  policy-not-hosts:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client http://web/":
      "403"
  policy-not-ports:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "client tcp://web.shop:7000":
      "closed"
  policy-not-principal:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
  policy-not-service-account:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
  policy-path-templates:
    "client http://web.shop/a/1/b":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/a/1/b >x-forwarded-proto=http"
    "client http://web.shop/a/1/2/b":
      "403"
    "client http://web.shop/c/1/2":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/c/1/2 >x-forwarded-proto=http"
    "client http://web.shop/c/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/c/ >x-forwarded-proto=http"
    "client http://web.shop/c":
      "403"
  policy-paths:
    "client http://web.shop/a?x":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/a?x >x-forwarded-proto=http"
    "client http://web.shop/a/":
      "403"
    "client http://web.shop/b/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/b/ >x-forwarded-proto=http"
    "client http://web.shop/b":
      "403"
    "client http://web.shop/x.css":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/x.css >x-forwarded-proto=http"
    "client http://web.shop/x?.css":
      "403"
  policy-ports:
    "client http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "connected pod=web:7000"
    "client http://web:8082/":
      "200 pod=web:8082 mtls=shop/client host=web:8082 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
    "client tcp://web:7002":
      "closed"
  policy-principal-any-domain:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-principal-any:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
  policy-principal-domain:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
  policy-principal-foreign:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-principal-inner-star:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-principal-prefix:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
  policy-principal-scheme:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-principal-suffix:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-principal:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "connected pod=web:7000"
    "guest tcp://web.shop:7000":
      "closed"
    "plain tcp://web.shop:7000":
      "closed"
  policy-remote-address:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
    "client http://web.shop/ x-forwarded-for:192.0.2.1":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-for=192.0.2.1 >x-forwarded-proto=http"
  policy-root:
    "client http://guest.other/a":
      "200 pod=guest:8080 mtls=shop/client host=guest.other path=/a >x-forwarded-proto=http"
    "client http://guest.other/b":
      "403"
    "client http://web/b":
      "200 pod=web:8080 mtls=shop/client host=web path=/b >x-forwarded-proto=http"
  policy-server-speaks-first:
    "client listen://web:7001":
      "connected pod=web:7001"
    "client silent://web:7001":
      "closed"
    "guest silent://web.shop:7001":
      "connected pod=web:7001"
  policy-service-account:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
    "web http://web.shop/":
      "200 pod=web:8080 mtls=shop/web host=web.shop path=/ >x-forwarded-proto=http"
  policy-undeclared-port-in-scope:
    "client http://web:8081/a":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/a >x-forwarded-proto=http"
    "client http://web:8081/b":
      "403"
  policy-waypoint:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  policy-websocket:
    "client http://web.shop/ connection:upgrade upgrade:websocket":
      "101 pod=web:8080 mtls=shop/client host=web.shop path=/ <upgrade=websocket >upgrade=websocket >x-forwarded-proto=http"
  policy-when-destination:
    "client http://web.shop/":
      "403"
    "client tcp://web.shop:7000":
      "connected pod=web:7000"
    "client http://web:8081/":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/ >x-forwarded-proto=http"
  policy-when-namespace:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "403"
    "plain http://web.shop/":
      "403"
  policy-when-principal:
    "client http://web.shop/":
      "403"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
  policy-when-sni:
    "client http://web.shop/":
      "200 pod=web:8080 mtls=shop/client host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
    "plain http://web.shop/":
      "403"
  route-abort-grpc:
    "client grpc://web:9090/a/b":
      "200 <grpc-status=5"
  route-abort-no-percentage:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  route-abort:
    "client http://web/ see=body":
      "418 body=fault filter abort"
  route-address-as-host:
    "client http://$second/":
      "200 pod=web:8080 mtls=shop/client host=$second path=/ >x-forwarded-proto=http"
  route-all-conditions:
    "client http://reviews.shop/a x-a:1":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a >x-a=1 >x-forwarded-proto=http"
    "client http://reviews.shop/a":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/a >x-forwarded-proto=http"
    "client POST http://reviews.shop/a x-a:1":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/a >x-a=1 >x-forwarded-proto=http"
  route-authority:
    "client http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
    "client http://reviews.shop:80/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop:80 path=/ >x-forwarded-proto=http"
  route-cors-any:
    "client http://web/ origin:https://a.test":
      "200 pod=web:8080 mtls=shop/client host=web path=/ <access-control-allow-origin=https://a.test >origin=https://a.test >x-forwarded-proto=http"
  route-cors-unmatched:
    "client OPTIONS http://web/ origin:https://ab access-control-request-method:PUT":
      "200 <access-control-allow-origin=https://ab"
    "client OPTIONS http://web/ origin:https://b access-control-request-method:PUT":
      "200"
  route-cors:
    "client OPTIONS http://web/ origin:https://a.test access-control-request-method:PUT":
      "200 <access-control-allow-credentials=true <access-control-allow-headers=x-a <access-control-allow-methods=PUT,GET <access-control-allow-origin=https://a.test <access-control-expose-headers=x-b <access-control-max-age=3600"
    "client http://web/ origin:https://a.test":
      "200 pod=web:8080 mtls=shop/client host=web path=/ <access-control-allow-credentials=true <access-control-allow-origin=https://a.test <access-control-expose-headers=x-b >origin=https://a.test >x-forwarded-proto=http"
    "client OPTIONS http://web/ origin:https://b.test access-control-request-method:PUT":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >access-control-request-method=PUT >origin=https://b.test >x-forwarded-proto=http"
  route-delay-and-timeout:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  route-delegate-headers:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http >x-part=1"
  route-delegate:
    "client http://web/a/b":
      "200 pod=guest:8080 mtls=shop/client host=web path=/a/b >x-forwarded-proto=http"
    "client http://web/a/c":
      "200 pod=web:8080 mtls=shop/client host=web path=/a/c >x-forwarded-proto=http"
  route-destination-headers:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-a=destination >x-b=route,destination >x-forwarded-proto=http"
  route-direct-bytes:
    "client http://web/ see=body":
      "200 body=ok"
  route-direct-response:
    "client http://web/ see=body,<content-type":
      "418 <content-type=text/html body=100% tea"
    "client grpc://web:9090/a/b":
      "200 <grpc-status=2"
  route-envoy-header:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-envoy-note=a >x-forwarded-proto=http"
  route-export:
    "client http://web/":
      "200 pod=guest:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  route-foreign-wildcard:
    "client http://web/":
      "418"
    "guest http://web.shop/":
      "418"
  route-forwarded-proto:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-port=443 >x-forwarded-proto=https"
  route-from-other-namespace:
    "client http://web/":
      "200 pod=guest:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=guest:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  route-header-any:
    "client http://reviews.shop/ x-user:a":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=a"
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-header-cookie:
    "client http://reviews.shop/ cookie:a=2;beta=1":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >cookie=a=2;beta=1 >x-forwarded-proto=http"
    "client http://reviews.shop/ cookie:beta=10":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >cookie=beta=10 >x-forwarded-proto=http"
  route-header-exact:
    "client http://reviews.shop/ x-user:ann":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=ann"
    "client http://reviews.shop/ x-user:Ann":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=Ann"
    "client http://reviews.shop/ x-user:ann x-user:bo":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=ann,bo"
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-header-prefix:
    "client http://reviews.shop/ x-user:ann":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=ann"
    "client http://reviews.shop/ x-user:dan":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=dan"
  route-header-present:
    "client http://reviews.shop/ x-user:a":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=a"
    "client http://reviews.shop/ x-user:":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user="
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-header-variables:
    "client http://web/ x-a:1":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-a=1 >x-all=100% >x-copy=1 >x-forwarded-proto=http >x-from=$client"
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-all=100% >x-forwarded-proto=http >x-from=$client"
  route-host-header:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=inner.example.org path=/ >x-envoy-original-host=web >x-forwarded-proto=http"
  route-http-to-tcp-port:
    "client http://reviews/":
      "200 pod=web:8090 host=reviews path=/ >x-forwarded-proto=http"
  route-http-to-tls-port:
    "client http://reviews/":
      "200 pod=web:8090 host=reviews path=/ >x-forwarded-proto=http"
  route-method:
    "client POST http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-mirror:
    "client http://web/?remember":
      "200 pod=web:8080 mtls=shop/client host=web path=/?remember >x-forwarded-proto=http"
    "client http://guest.other/?recall":
      "200 pod=guest:8080 mtls=shop/client host=guest.other path=/?recall >x-forwarded-proto=http recalled=web"
  route-mirrors:
    "client http://web/?remember":
      "200 pod=web:8080 mtls=shop/client host=web path=/?remember >x-forwarded-proto=http"
    "client http://guest.other/?recall":
      "200 pod=guest:8080 mtls=shop/client host=guest.other path=/?recall >x-forwarded-proto=http recalled=nothing"
    "client http://plain.outside/?recall":
      "200 pod=plain:8080 host=plain.outside path=/?recall >x-forwarded-proto=http recalled=web"
  route-missing-host:
    "client http://web/":
      "503"
  route-missing-subset:
    "client http://web/":
      "503"
  route-no-match:
    "client http://web/b":
      "404"
    "client tcp://web:7000":
      "connected pod=web:7000"
    "client http://web:8081/b":
      "404"
    "client tcp://web:7002":
      "connected pod=web:7002"
  route-only-port:
    "client http://web:8082/":
      "503"
  route-other-port-only:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  route-other-port:
    "client http://web/":
      "200 pod=web:8082 mtls=shop/client host=web path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  route-other-source-only:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/x >x-envoy-original-path=/ >x-forwarded-proto=http"
  route-partial-name:
    "client http://web/":
      "503"
  route-port:
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
    "client grpc://reviews:9090/a/b":
      "200 pod=reviews-v2:9090 mtls=shop/client host=reviews:9090 path=/a/b <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
  route-private-override:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=guest:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  route-query-empty:
    "client http://reviews.shop/?a":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/?a >x-forwarded-proto=http"
    "client http://reviews.shop/?a=1":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/?a=1 >x-forwarded-proto=http"
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-query:
    "client http://reviews.shop/?a=1":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/?a=1 >x-forwarded-proto=http"
    "client http://reviews.shop/?a=2&a=1":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/?a=2&a=1 >x-forwarded-proto=http"
    "client http://reviews.shop/?b=12":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/?b=12 >x-forwarded-proto=http"
    "client http://reviews.shop/?b=x":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/?b=x >x-forwarded-proto=http"
    "client http://reviews.shop/?c=xy":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/?c=xy >x-forwarded-proto=http"
  route-redirect-code:
    "client http://web/a":
      "308 <location=https://web:8443/new"
  route-redirect-default-port:
    "client http://web/a":
      "301 <location=https://web/b"
    "client http://web:8082/a":
      "301 <location=https://web:8082/b"
  route-redirect-request-port:
    "client http://web/a":
      "301 <location=http://next/a"
    "client http://web:8082/a":
      "301 <location=http://next:8082/a"
  route-redirect:
    "client http://web/a?b":
      "301 <location=http://next.example.com/new?b"
  route-request-headers:
    "client http://web/ x-a:old x-b:old x-c:old":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-a=new >x-b=old,new >x-forwarded-proto=http"
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-a=new >x-b=new >x-forwarded-proto=http"
  route-response-headers:
    "client http://web/?header=x-a:old":
      "200 pod=web:8080 mtls=shop/client host=web path=/?header=x-a:old <x-a=new <x-b=new >x-forwarded-proto=http"
    "client http://web/?header=x-b:old":
      "200 pod=web:8080 mtls=shop/client host=web path=/?header=x-b:old <x-a=new <x-b=old,new >x-forwarded-proto=http"
    "client http://web/?header=x-c:old":
      "200 pod=web:8080 mtls=shop/client host=web path=/?header=x-c:old <x-a=new <x-b=new >x-forwarded-proto=http"
  route-retry-5xx:
    "client http://web/?status=500&until=3":
      "200 pod=web:8080 mtls=shop/client host=web path=/?status=500&until=3 >x-forwarded-proto=http attempt=3"
    "client http://web/?status=500":
      "500 pod=web:8080 mtls=shop/client host=web path=/?status=500 >x-forwarded-proto=http attempt=3"
    "client POST http://web/?status=500&until=2":
      "200 pod=web:8080 mtls=shop/client host=web path=/?status=500&until=2 >x-forwarded-proto=http attempt=2"
  route-retry-default-conditions:
    "client http://web/?status=503&until=2":
      "503 pod=web:8080 mtls=shop/client host=web path=/?status=503&until=2 >x-forwarded-proto=http"
    "client grpc://web:9090/a/b?code=14&until=2":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/a/b?code=14&until=2 <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http attempt=2 proto=HTTP/2.0"
  route-retry-grpc:
    "client grpc://web:9090/a/b?code=8&until=3":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/a/b?code=8&until=3 <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http attempt=3 proto=HTTP/2.0"
  route-retry-off:
    "client http://web/?reset&until=2":
      "503"
    "client grpc://web:9090/a/b?code=14&until=2":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/a/b?code=14&until=2 <grpc-status=14 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
  route-retry-per-try:
    "client http://web/?delay=1s&until=2":
      "200 pod=web:8080 mtls=shop/client host=web path=/?delay=1s&until=2 >x-forwarded-proto=http attempt=2"
  route-retry-status:
    "client http://web/?status=429&until=2":
      "200 pod=web:8080 mtls=shop/client host=web path=/?status=429&until=2 >x-forwarded-proto=http attempt=2"
    "client http://web/?status=500&until=2":
      "500 pod=web:8080 mtls=shop/client host=web path=/?status=500&until=2 >x-forwarded-proto=http"
  route-rewrite-authority:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=inner.example.org path=/ >x-envoy-original-host=web >x-forwarded-proto=http"
  route-rewrite-forged-original:
    "client http://web/a x-envoy-original-path:/forged":
      "200 pod=web:8080 mtls=shop/client host=web path=/new/a >x-envoy-original-path=/a >x-forwarded-proto=http"
  route-rewrite-prefix:
    "client http://web/old/a?b":
      "200 pod=web:8080 mtls=shop/client host=web path=/a?b >x-envoy-original-path=/old/a?b >x-forwarded-proto=http"
    "client http://web/v1/a":
      "200 pod=web:8080 mtls=shop/client host=web path=//a >x-envoy-original-path=/v1/a >x-forwarded-proto=http"
    "client http://web/v1":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-envoy-original-path=/v1 >x-forwarded-proto=http"
  route-rewrite-regex:
    "client http://web/item/7?x":
      "200 pod=web:8080 mtls=shop/client host=web path=/7/item?x >x-envoy-original-path=/item/7?x >x-forwarded-proto=http"
    "client http://web/7":
      "200 pod=web:8080 mtls=shop/client host=web path=/7 >x-envoy-original-path=/7 >x-forwarded-proto=http"
  route-rewrite-whole:
    "client http://web/a?x":
      "200 pod=web:8080 mtls=shop/client host=web path=/new?x >x-envoy-original-path=/a?x >x-forwarded-proto=http"
    "client http://web/b/c?x":
      "200 pod=web:8080 mtls=shop/client host=web path=/new?x >x-envoy-original-path=/b/c?x >x-forwarded-proto=http"
  route-scheme:
    "client http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-second-for-other-port:
    "client http://web/":
      "200 pod=guest:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  route-sni:
    "client https://a.example.com/":
      "200 pod=web:8443 host=a.example.com path=/ server=server tls=a.example.com"
    "client https://b.example.com/":
      "200 pod=external:443 host=b.example.com path=/ server=server tls=b.example.com"
  route-source-labels:
    "client http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
    "web http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/web host=reviews.shop path=/ >x-forwarded-proto=http"
    "guest http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=other/guest host=reviews.shop path=/ >x-forwarded-proto=http"
  route-source-namespace:
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
    "guest http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=other/guest host=reviews.shop path=/ >x-forwarded-proto=http"
  route-tcp-undeclared:
    "client tcp://web:7002":
      "connected pod=plain:7000"
    "client http://web:8081/":
      "200 pod=web:8081 mtls=shop/client host=web:8081 path=/ >x-forwarded-proto=http"
  route-tcp-weights:
    "client tcp://web:7000":
      "connected pod=reviews-v1:7000 | connected pod=reviews-v2:7000"
    "client tcp://web:7002":
      "connected pod=web:7002"
  route-tcp:
    "client tcp://reviews:7000":
      "connected pod=reviews-v1:7000"
    "guest tcp://reviews.shop:7000":
      "connected pod=reviews-v2:7000"
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
  route-timeout:
    "client http://web/?delay=1s":
      "504"
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  route-two-in-namespace:
    "client http://web/a":
      "200 pod=web:8080 mtls=shop/client host=web path=/a >x-forwarded-proto=http"
    "client http://web/b":
      "404"
  route-two-namespaces:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "guest http://web.shop/":
      "200 pod=web:8080 mtls=other/guest host=web.shop path=/ >x-forwarded-proto=http"
  route-uri-case:
    "client http://reviews.shop/A":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/A >x-forwarded-proto=http"
    "client http://reviews.shop/B":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/B >x-forwarded-proto=http"
  route-uri-exact:
    "client http://reviews.shop/a":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a >x-forwarded-proto=http"
    "client http://reviews.shop/a?b":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a?b >x-forwarded-proto=http"
    "client http://reviews.shop/a/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/a/ >x-forwarded-proto=http"
    "client http://reviews.shop/A":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/A >x-forwarded-proto=http"
  route-uri-prefix:
    "client http://reviews.shop/ab":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ab >x-forwarded-proto=http"
    "client http://reviews.shop/a/b":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a/b >x-forwarded-proto=http"
    "client http://reviews.shop/b/../a":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a >x-forwarded-proto=http"
    "client http://reviews.shop/b":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/b >x-forwarded-proto=http"
  route-uri-regex:
    "client http://reviews.shop/a/12":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a/12 >x-forwarded-proto=http"
    "client http://reviews.shop/a/12x":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/a/12x >x-forwarded-proto=http"
    "client http://reviews.shop/a/1?b":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/a/1?b >x-forwarded-proto=http"
  route-weighted-headers:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-a=route >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ >x-a=route >x-forwarded-proto=http"
  route-weights:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
  route-wildcard:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://reviews/":
      "418"
    "guest http://reviews.shop/":
      "418"
  route-without-any-header:
    "client http://reviews.shop/ x-user:ann":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=ann"
    "client http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-without-header-regex:
    "client http://reviews.shop/ x-user:aa":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=aa"
    "client http://reviews.shop/ x-user:b":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=b"
    "client http://reviews.shop/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  route-without-header:
    "client http://reviews.shop/ x-user:ann":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=ann"
    "client http://reviews.shop/ x-user:bo":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http >x-user=bo"
    "client http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews.shop path=/ >x-forwarded-proto=http"
  rule-client-protocol:
    "client h2c://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http proto=HTTP/2.0"
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client h2c://plain.outside/":
      "200 pod=plain:8080 host=plain.outside path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  rule-client-wildcard:
    "guest http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
    "guest http://reviews.shop/":
      "200 pod=reviews-v1:8080 host=reviews.shop path=/ >x-forwarded-proto=http | 200 pod=reviews-v2:8080 host=reviews.shop path=/ >x-forwarded-proto=http"
  rule-disable-against-strict:
    "client http://web/":
      "503"
    "client tcp://web:7000":
      "closed"
  rule-disable-tls:
    "client http://web/":
      "200 pod=web:8080 host=web path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "connected pod=web:7000"
    "guest http://web.shop/":
      "200 pod=web:8080 host=web.shop path=/ >x-forwarded-proto=http"
  rule-empty-subset:
    "client http://web/":
      "503"
  rule-export:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
    "guest http://reviews.shop/":
      "503"
  rule-hash-cookie-weights:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ <set-cookie=pod=\"RANDOM\"; HttpOnly >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ <set-cookie=pod=\"RANDOM\"; HttpOnly >x-forwarded-proto=http"
  rule-hash-cookie:
    "client http://reviews/ cookie:pod=1 sticky":
      "200 pod=one-pod:8080 mtls=shop/client host=reviews path=/ >cookie=pod=1 >x-forwarded-proto=http"
  rule-hash-header:
    "client http://reviews/ x-user:ann sticky":
      "200 pod=one-pod:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http >x-user=ann"
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
  rule-hash-query:
    "client http://reviews/?user=ann sticky":
      "200 pod=one-pod:8080 mtls=shop/client host=reviews path=/?user=ann >x-forwarded-proto=http"
  rule-hash-source:
    "client http://reviews/ sticky":
      "200 pod=one-pod:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
    "client tcp://reviews:7000 sticky":
      "connected pod=one-pod:7000"
  rule-limits:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "connected pod=web:7000"
  rule-merged:
    "client http://reviews/1":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/1 >x-forwarded-proto=http"
    "client http://reviews/2":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/2 >x-forwarded-proto=http"
  rule-mutual-everywhere:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://plain.outside/":
      "503"
  rule-of-client:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
    "guest http://reviews.shop/":
      "200 pod=reviews-v2:8080 mtls=other/guest host=reviews.shop path=/ >x-forwarded-proto=http"
  rule-pinned-identity:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "connected pod=web:7000"
  rule-port-settings:
    "client http://web/":
      "200 pod=web:8080 host=web path=/ >x-forwarded-proto=http"
    "client http://web:8082/":
      "200 pod=web:8082 host=web:8082 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  rule-proxy-protocol:
    "client tcp://plain.outside:7000":
      "connected pod=plain:7000 proxy-protocol=v1"
  rule-random:
    "client http://reviews/":
      "200 pod=reviews-v1:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http | 200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
  rule-selector:
    "client http://guest.other/":
      "200 pod=guest:8080 host=guest.other path=/ >x-forwarded-proto=http"
    "web http://guest.other/":
      "200 pod=guest:8080 mtls=shop/web host=guest.other path=/ >x-forwarded-proto=http"
  rule-server-identity:
    "client http://web/":
      "503"
  rule-sets-cookie:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ <set-cookie=pod=\"RANDOM\"; Max-Age=60; Path=/a; HttpOnly >x-forwarded-proto=http"
  rule-subset-policy:
    "client http://reviews/1":
      "200 pod=reviews-v1:8080 host=reviews path=/1 >x-forwarded-proto=http"
    "client http://reviews/2":
      "200 pod=reviews-v2:8080 mtls=shop/client host=reviews path=/2 >x-forwarded-proto=http"
  rule-upgrade-http2:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://plain.outside/":
      "200 pod=plain:8080 host=plain.outside path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  rule-wildcard-keeps-subsets:
    "guest http://reviews.shop/":
      "503"
  service-alias-and-target-routed:
    "client http://alias/":
      "200 pod=web:8080 mtls=shop/client host=alias path=/ >x-forwarded-proto=http"
  service-alias-as-destination:
    "client http://reviews/":
      "503"
  service-alias-as-host:
    "client http://alias/":
      "200 pod=guest:8080 mtls=shop/client host=alias path=/ >x-forwarded-proto=http"
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  service-alias-at-gateway:
    "plain http://alias.example.com/ via=ingress.istio-system":
      "200 pod=web:8080 mtls=istio-system/ingress host=alias.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
  service-alias-external:
    "client http://remote/":
      "200 pod=external:80 host=remote path=/ >x-forwarded-proto=http"
    "client tcp://remote:7000":
      "connected pod=external:7000"
  service-alias-follows-routes:
    "client http://alias/":
      "200 pod=web:8080 mtls=shop/client host=alias path=/new >x-envoy-original-path=/ >x-forwarded-proto=http"
  service-alias-of-entry:
    "plain http://remote.example.com/ via=ingress.istio-system":
      "200 pod=external:80 host=remote.example.com path=/ >x-forwarded-for=$plain >x-forwarded-proto=http"
    "client http://remote/":
      "200 pod=external:80 host=remote path=/ >x-forwarded-proto=http"
  service-alias-of-gateway:
    "client http://function.shop/":
      "200 pod=web:8080 mtls=shop/client host=function.shop path=/ >x-forwarded-proto=http"
    "client http://function.shop.svc.cluster.local/":
      "200 pod=web:8080 mtls=shop/client host=function.shop.svc.cluster.local path=/ >x-forwarded-proto=http"
  service-alias-with-port:
    "client http://reviews/":
      "200 pod=web:8080 mtls=shop/client host=reviews path=/ >x-forwarded-proto=http"
  service-alias:
    "client http://alias/":
      "200 pod=web:8080 mtls=shop/client host=alias path=/ >x-forwarded-proto=http"
    "client tcp://alias:7000":
      "connected pod=web:7000"
    "client http://alias:8081/":
      "200 pod=web:8081 mtls=shop/client host=alias:8081 path=/ >x-forwarded-proto=http"
  service-app-protocol:
    "client http://named:8090/":
      "200 pod=web:8090 mtls=shop/client host=named:8090 path=/ >x-forwarded-proto=http proto=HTTP/2.0"
  service-export-annotation:
    "client http://private/":
      "200 pod=web:8080 mtls=shop/client host=private path=/ >x-forwarded-proto=http"
    "guest http://private.shop/":
      "503"
  service-headless-names:
    "client tcp://web-0.members:7000":
      "closed"
  service-headless-policy:
    "client http://members:8080/":
      "200 pod=web:8080 mtls=shop/client host=members:8080 path=/ >x-forwarded-proto=http"
    "client http://members:8080/admin":
      "403"
    "guest http://members.shop:8080/":
      "403"
    "client http://members:8081/admin":
      "403"
  service-headless-route:
    "client http://members:8080/":
      "200 pod=web:8080 mtls=shop/client host=members:8080 path=/new >x-envoy-original-path=/ >x-forwarded-proto=http"
  service-headless:
    "client http://members:8080/":
      "200 pod=web:8080 mtls=shop/client host=members:8080 path=/ >x-forwarded-proto=http"
    "client http://web-0.members:8080/":
      "200 pod=web:8080 mtls=shop/client host=web-0.members:8080 path=/ >x-forwarded-proto=http"
    "client tcp://web-0.members:7000":
      "connected pod=web:7000"
    "client tcp://$web:7000":
      "connected pod=web:7000"
    "client http://members:8081/":
      "200 pod=web:8081 mtls=shop/client host=members:8081 path=/ >x-forwarded-proto=http"
  service-without-pods:
    "client http://empty/":
      "503"
    "client tcp://empty:7000":
      "closed"
  service-workload-entry:
    "client http://machine/":
      "200 pod=external:8080 host=machine path=/ >x-forwarded-proto=http"
  sidecar-allow-any:
    "client tcp://$external:7000":
      "connected pod=external:7000"
    "guest tcp://$external:7000":
      "closed"
  sidecar-hides-route:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  sidecar-http-proxy:
    "client http://web:80/ via=127.0.0.1:3128":
      "200 pod=web:8080 mtls=shop/client host=web:80 path=/ >x-forwarded-proto=http"
  sidecar-ingress:
    "client http://web/":
      "200 pod=web:8070 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "connected pod=web:7002"
    "client grpc://web:9090/a/b":
      "200 pod=web:9090 mtls=shop/client host=web:9090 path=/a/b <grpc-status=0 >content-type=application/grpc >x-forwarded-proto=http proto=HTTP/2.0"
  sidecar-nothing:
    "client http://web/":
      "closed"
    "client tcp://web:7000":
      "closed"
  sidecar-port:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client tcp://web:7000":
      "closed"
  sidecar-registry-only:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://reviews/":
      "502"
    "client tcp://reviews:7000":
      "closed"
    "client tcp://plain.outside:7000":
      "connected pod=plain:7000"
    "guest tcp://reviews.shop:7000":
      "connected pod=reviews-v1:7000 | connected pod=reviews-v2:7000"
  sidecar-route-target:
    "client http://web/":
      "200 pod=guest:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://guest.other/":
      "502"
  sidecar-scope:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
    "client http://guest.other/":
      "200 pod=guest:8080 host=guest.other path=/ >x-forwarded-proto=http"
  sidecar-selector:
    "client tcp://$external:7000":
      "connected pod=external:7000"
    "web tcp://$external:7000":
      "closed"
    "web tcp://reviews:7000":
      "connected pod=reviews-v1:7000 | connected pod=reviews-v2:7000"
    "guest tcp://web.shop:7000":
      "closed"
  telemetry-added-label:
    "client http://web/":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-forwarded-proto=http"
  telemetry-zipkin:
    "client http://web/ see=>x-b3-traceid,>x-b3-spanid":
      "200 pod=web:8080 mtls=shop/client host=web path=/ >x-b3-spanid=RANDOM >x-b3-traceid=RANDOM >x-forwarded-proto=http"
