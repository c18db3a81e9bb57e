# Has envoyproxy/ratelimit count what Isthmus limits. It stays the same whatever is limited: each request says what it weighs.
domain: isthmus
descriptors:
- key: limit
  descriptors:
  - key: per0
    descriptors:
    - key: per1
      descriptors:
      - key: per2
        descriptors:
        - key: per3
          descriptors:
          - {key: unit, value: SECOND, rate_limit: {unit: second, requests_per_unit: 1000000000}}
          - {key: unit, value: MINUTE, rate_limit: {unit: minute, requests_per_unit: 1000000000}}
          - {key: unit, value: HOUR, rate_limit: {unit: hour, requests_per_unit: 1000000000}}
          - {key: unit, value: DAY, rate_limit: {unit: day, requests_per_unit: 1000000000}}
