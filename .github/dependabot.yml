version: 2
updates:
  # The modules that make vuln scans. The others pin the programs that tests run against.
  - package-ecosystem: gomod
    directories: [/, /hack/images, /hack/images/push]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ['*'], update-types: [minor, patch]}
  - package-ecosystem: npm
    directory: /dashboard/web
    schedule: {interval: monthly}
    groups:
      dashboard: {patterns: ['*'], update-types: [minor, patch]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ['*']}
