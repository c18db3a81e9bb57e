version: 2
updates:
  # Only the shipped module. Those below hack pin the programs that tests run against, or import each other by a replace
  # directive and must be updated together.
  - package-ecosystem: gomod
    directory: /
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
