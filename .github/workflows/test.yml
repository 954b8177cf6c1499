name: Test

on:
  push:
    # Their pull requests are tested.
    branches-ignore: ["dependabot/**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/xtask
        with:
          task: test
          root: true
          cache: true

  macos:
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The program's build date is that of the last commit that changed its source.
          fetch-depth: 0
      - uses: ./.github/actions/xtask
        with:
          task: plugin
          # A release publishes these archives, so it builds them without a cache.
          cache: ${{ github.ref_type != 'tag' }}
      - uses: actions/upload-artifact@v7
        with:
          name: plugin-${{ matrix.runner }}
          path: target/plugin/*.tar.gz
          if-no-files-found: error
          overwrite: true
          retention-days: 7
