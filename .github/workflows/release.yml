name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-latest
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
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes target/packages/*
        env:
          GH_TOKEN: ${{ github.token }}
