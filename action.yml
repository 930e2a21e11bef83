name: Install Borealis
description: Puts borealis-node and kubectl-aurora on the PATH. The action's tag selects the release.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        version=$(packages/version.sh)
        repository=$(sed -n 's/^repository = "\(.*\)"/\1/p' Cargo.toml)
        PATH=$RUNNER_TEMP/borealis:$PATH
        BOREALIS_RELEASE_URL=$repository/releases/download/v$version packages/install.sh "$RUNNER_TEMP/borealis"
        echo "$RUNNER_TEMP/borealis" >>"$GITHUB_PATH"
