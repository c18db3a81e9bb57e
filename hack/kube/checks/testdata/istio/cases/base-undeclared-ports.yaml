about: Proxies detect the protocol of a port that declares none.
calls:
- client http://web:8081/
- client h2c://web:8081/
- client tcp://web:7002
