about: A path with a fragment.
calls:
- client http://web/a#b
