about: PERMISSIVE is the default.
calls:
- plain http://web.shop/
- plain tcp://web.shop:7000
- plain https://web.shop/
- plain http://web.shop:8081/
- plain grpc://web.shop:9090/a/b
