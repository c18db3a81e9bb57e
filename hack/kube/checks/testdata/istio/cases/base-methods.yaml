about: Methods pass.
calls:
- client POST http://web/
- client HEAD http://web/
- client PATCH http://web/
- client OPTIONS http://web/
- client PROPFIND http://web/
