# Runs make targets as root on Debian 12. The other workflows call this one.
name: make

on:
  workflow_call:
    inputs:
      arguments:
        description: The targets and variables for make
        type: string
        required: true
      keep-release:
        description: Whether to upload dist/release as the artifact "release"
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: python:3.15-bookworm # has Git, make and GCC, and the Python for make docs
      # The labs need network namespaces, cgroups, loop devices and real-time priority.
      options: --privileged --init --cgroupns=host
      volumes:
        - /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build the released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - uses: actions/setup-node@v6
        with:
          node-version-file: internal/web/browser/package.json
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # In a privileged container, the profile of the runner's own MySQL would confine the tests' servers.
      - name: Unload the runner's AppArmor profile for mysqld
        run: |
          mountpoint -q /sys/kernel/security || mount -t securityfs securityfs /sys/kernel/security
          if grep -qs '^/usr/sbin/mysqld ' /sys/kernel/security/apparmor/profiles; then
            printf /usr/sbin/mysqld >/sys/kernel/security/apparmor/.remove
          fi
      - name: Let root use the runner's checkout
        run: git config --system safe.directory '*'
      - run: xargs make <<<"$ARGUMENTS"
        shell: bash
        env:
          ARGUMENTS: ${{ inputs.arguments }}
      - if: inputs.keep-release
        uses: actions/upload-artifact@v6
        with:
          name: release
          path: dist/release
          if-no-files-found: error
