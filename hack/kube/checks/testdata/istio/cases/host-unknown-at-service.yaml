about: A Service's address with an unknown Host.
calls:
- client http://shop.example.com/ via=web differs=address-before-host
