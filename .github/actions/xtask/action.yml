name: cargo xtask
description: Prepares a runner, runs a task, and uploads the logs if the task fails.

inputs:
  task:
    description: The arguments of `cargo xtask`, separated by blanks.
    required: true
  root:
    description: Whether the task runs as root, on Ubuntu.
    default: "false"
  cache:
    description: Whether the job keeps its dependencies and tools between runs.
    default: "false"

runs:
  using: composite
  steps:
    - name: Install the Rust version of Cargo.toml
      shell: bash
      run: |
        version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt --no-self-update
        rustup default "$version"
        # Incremental builds only take disk space here.
        echo CARGO_INCREMENTAL=0 >>"$GITHUB_ENV"

    - if: inputs.root == 'true'
      uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: tests/local-cluster/tools/go.mod
        cache: false

    - if: inputs.root == 'true'
      uses: actions/setup-java@d1374f8ac74474200d16ef8ecee22c7ae7a51880 # v6.3.0
      with:
        distribution: temurin
        java-version: "25"

    - if: inputs.root == 'true'
      uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      with:
        python-version-file: .python-version

    # Docker stays installed: the tasks use its containerd and runc, whose package conflicts with Ubuntu's.
    - name: Prepare Ubuntu
      if: inputs.root == 'true'
      shell: bash
      run: |
        # A runner promises only 14 GB of free disk space.
        sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /usr/share/swift /opt/hostedtoolcache/CodeQL
        # Ubuntu's package is Compose 1, which cannot recreate containers on a current Docker engine.
        sudo ln -sf /usr/libexec/docker/cli-plugins/docker-compose /usr/local/bin/docker-compose

    - if: inputs.cache == 'true'
      uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
      with:
        cache-directories: ~/.cache/zabra
        # These files name the versions of the tools. A cache is saved only under a new key.
        key: ${{ hashFiles('tests/local-cluster/**', 'xtask/**', 'tests/**/go.sum') }}
        save-if: ${{ github.ref_name == github.event.repository.default_branch }}

    - name: cargo xtask ${{ inputs.task }}
      shell: bash
      env:
        TASK: ${{ inputs.task }}
        ROOT: ${{ inputs.root }}
      run: |
        read -ra arguments <<<"$TASK"
        if [[ $ROOT == true ]]; then
          # sudo replaces PATH and HOME, which lead to the toolchains and the caches.
          sudo --preserve-env env "PATH=$CONDA/condabin:$PATH" "HOME=$HOME" cargo xtask "${arguments[@]}"
        else
          cargo xtask "${arguments[@]}"
        fi

    - name: Let the cache and the uploads read root's files
      if: always() && inputs.root == 'true'
      shell: bash
      run: sudo chown --recursive --quiet "$USER" target ~/.cargo ~/.cache || true

    # A job that reaches its timeout is cancelled.
    - if: failure() || cancelled()
      uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: logs-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_attempt }}
        path: target/xtask-logs
        if-no-files-found: ignore
        retention-days: 14
