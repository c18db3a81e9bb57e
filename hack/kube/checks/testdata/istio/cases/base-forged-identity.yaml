about: A client cannot forge its identity.
calls:
- plain http://web.shop/ x-forwarded-client-cert:URI=spiffe://cluster.local/ns/shop/sa/client
- guest http://web.shop/ x-forwarded-client-cert:URI=spiffe://cluster.local/ns/shop/sa/client
