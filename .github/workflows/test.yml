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
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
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
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
          # The program's build date is that of the last commit that changed its source.
          fetch-depth: 0
      - uses: ./.github/actions/xtask
        with:
          task: archives
          # A release publishes these archives, so it builds them without a cache.
          cache: ${{ github.ref_type != 'tag' }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: archives-${{ matrix.runner }}
          path: target/archives/*.tar.gz
          if-no-files-found: error
          overwrite: true
          retention-days: 7
