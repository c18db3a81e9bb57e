about: The default normalization.
calls:
- client http://web/a/../b
- client http://web/a/./b
- client http://web/a//b
- client http://web/a%2fb
- client http://web/a\b
- client http://web/%61%2e%2e
- client http://web/a;b?c=/../d
