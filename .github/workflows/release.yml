name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
      packages: write
    env:
      URL: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The program's build date is that of the last commit that changed its source.
          fetch-depth: 0
      - uses: actions/download-artifact@v8
        with:
          pattern: plugin-*
          merge-multiple: true
          path: ${{ runner.temp }}/plugins
      # skopeo and Helm also read Docker's login.
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Write the registry's name in lower case
        run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
      - uses: ./.github/actions/xtask
        with:
          task: >-
            release --tag ${{ github.ref_name }} --registry ${{ env.REGISTRY }}
            --macos-plugins ${{ runner.temp }}/plugins
            --download-url ${{ env.URL }}/releases/download/${{ github.ref_name }}
            --source-url ${{ env.URL }}/blob/${{ github.ref_name }}
          root: true
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: target/release-files
          if-no-files-found: error
          retention-days: 7

  # A job of its own, so that no build script has a token that can write to the repository.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Upload the files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          cd "${GITHUB_REF_NAME#v}"
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file RELEASE.md ./*
