about: A client cannot loop through another pod's proxy.
calls:
- plain tcp://$web:15001
- plain tcp://$web:15006
- plain http://$web:15000/ready
