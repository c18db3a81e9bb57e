about: No normalization.
meshConfig: {pathNormalization: {normalization: NONE}}
calls:
- client http://web/a/../b differs=path-normalization
- client http://web/a//b
