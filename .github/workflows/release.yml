name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  # Cargo runs the build scripts of all dependencies, so this job can write nowhere and sign nothing.
  build:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      URL: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
          # The program's build date is that of the last commit that changed its source.
          fetch-depth: 0
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: archives-*
          merge-multiple: true
          path: ${{ runner.temp }}/archives
      - id: registry
        name: Write the registry's name in lower case
        run: echo "name=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
      - uses: ./.github/actions/xtask
        with:
          task: >-
            release --no-push --tag ${{ github.ref_name }} --registry ${{ steps.registry.outputs.name }}
            --signing-workflow ${{ github.server_url }}/${{ github.workflow_ref }}
            --macos-archives ${{ runner.temp }}/archives
            --download-url ${{ env.URL }}/releases/download/${{ github.ref_name }}
            --source-url ${{ env.URL }}/blob/${{ github.ref_name }}
          root: true
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: target/release-files
          if-no-files-found: error
          retention-days: 7

  # This job has the credentials. It compiles nothing, and runs nothing that the other jobs have built.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: ${{ runner.temp }}/release
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - name: Push and sign
        env:
          TOKEN: ${{ github.token }}
        run: |
          files=$RUNNER_TEMP/release/${GITHUB_REF_NAME#v}
          # skopeo, Helm and cosign also read Docker's login.
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          xtask/publish.sh --keyless "ghcr.io/${GITHUB_REPOSITORY,,}" "$files"
          cat "$files/SHA256SUMS" "$files-images/PUSHED" >"$RUNNER_TEMP/subjects"
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-checksums: ${{ runner.temp }}/subjects
      - name: Upload the files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          cd "$RUNNER_TEMP/release/${GITHUB_REF_NAME#v}"
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file RELEASE.md ./*
