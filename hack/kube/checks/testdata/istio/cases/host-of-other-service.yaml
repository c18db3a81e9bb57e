about: One Service's address with another's Host.
calls:
- client http://web/ via=guest.other differs=address-before-host
