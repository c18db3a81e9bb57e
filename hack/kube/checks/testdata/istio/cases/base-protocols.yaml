about: Each kind of port works without any object.
calls:
- client http://web/
- client h2c://web:8082/
- client grpc://web:9090/shop.Cart/Get
- client tcp://web:7000
- client silent://web:7001
- client https://web/
