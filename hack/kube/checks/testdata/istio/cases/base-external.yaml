about: Unknown destinations are passed through.
calls:
- client http://api.example.com/
- client https://api.example.com/
- client tcp://api.example.com:7000
- client http://$external:8090/
