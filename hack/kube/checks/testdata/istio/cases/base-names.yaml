about: Every spelling of a Service's name reaches it.
calls:
- client http://web.shop/
- client http://web.shop.svc/
- client http://web.shop.svc.cluster.local/
- client http://web.shop.svc.cluster.local./
- client http://WEB:80/
- guest http://web.shop/
