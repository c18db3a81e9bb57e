about: REGISTRY_ONLY blocks unknown destinations.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client http://web/
- client http://api.example.com/
- client https://api.example.com/
- client tcp://$external:7000
- client http://$web:8090/
