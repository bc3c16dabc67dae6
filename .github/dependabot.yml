# The module in client/ is absent: it requires the oldest versions that it supports.
version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /test/client]
    schedule:
      interval: weekly
    ignore:
      - dependency-name: github.com/go-sql-driver/mysql
        versions: ['>= 1.11'] # these do not support MySQL 5.7
    groups:
      etcd: # these modules must have the same version
        patterns: ['go.etcd.io/*']
      other:
        patterns: ['*']
        exclude-patterns: ['go.etcd.io/*']
  - package-ecosystem: npm
    directory: /internal/web/browser
    schedule:
      interval: monthly
    groups:
      browser-tests:
        patterns: ['*']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ['*']
