name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  # Builds run other projects' code, so they get no secret.
  build:
    runs-on: ubuntu-latest
    strategy:
      matrix:
        build: [first, second]
    env:
      FILES_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The results name an earlier commit.
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/long --may-release
      - run: .ci/in-container cargo xtask dist --arch amd64,arm64 --url "$FILES_URL"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.build }}
          path: target/packages
  publish:
    needs: build
    runs-on: ubuntu-latest
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: target/builds
      - name: Check that the tag is the version
        run: test -f "target/builds/first/mainstay-chart-${GITHUB_REF_NAME#v}.tgz"
      - run: .ci/in-container sh -c 'tests/interop/release-tools/install && cargo build --locked --package xtask'
      - name: Compare, sign and push
        env:
          COSIGN_KEY: ${{ secrets.COSIGN_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          PATH="$PWD/tests/interop/release-tools/packages/conda/bin:$PATH"
          [ -z "$REGISTRY" ] || cosign login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          CARGO_MANIFEST_DIR="$PWD/xtask" target/debug/xtask release --built target/builds/first --built target/builds/second \
            --key env://COSIGN_KEY ${REGISTRY:+--registry "$REGISTRY"} --out target/signed
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes target/signed/*
        env:
          GH_TOKEN: ${{ github.token }}
