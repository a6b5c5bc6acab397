version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    groups:
      tools:
        dependency-type: development
        update-types: [minor, patch]
    ignore:
      # The images ship this Node. A major version is a decision.
      - dependency-name: node
        update-types: ['version-update:semver-major']
      - dependency-name: '@types/node'
        update-types: ['version-update:semver-major']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
