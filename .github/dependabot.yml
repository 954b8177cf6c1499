# At most one pull request a month for each entry. Security updates do not wait for the schedule.
# A new version waits for a week, in which a malicious one is usually withdrawn.
version: 2
updates:
  - package-ecosystem: cargo
    directories: [/, /server/fuzz, /examples/logins/rust]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      crates: {patterns: ["*"]}

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/*]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      actions: {patterns: ["*"]}

  - package-ecosystem: docker
    directory: /deploy
    schedule: {interval: monthly}
    cooldown: {default-days: 7}

  # The tests choose these versions to fit Kubernetes and the clients' own suites. The limit leaves only security updates.
  - package-ecosystem: gomod
    directories: [/tests/local-cluster/tools, /tests/e2e/cert-manager, /tests/e2e/sessions, /tests/histories/checker, /tests/benchmark/go, /examples/logins/go]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    open-pull-requests-limit: 0
    groups:
      go: {applies-to: security-updates, patterns: ["*"]}

  - package-ecosystem: pip
    directories: [/examples/python, /tests/suites, /xtask]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    open-pull-requests-limit: 0
    groups:
      python: {applies-to: security-updates, patterns: ["*"]}
