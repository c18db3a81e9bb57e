about: MERGE_SLASHES.
meshConfig: {pathNormalization: {normalization: MERGE_SLASHES}}
calls:
- client http://web/a//b
- client http://web//a
- client http://web/a%2f%2fb
