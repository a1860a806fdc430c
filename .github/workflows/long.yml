name: long
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: write
concurrency: long
jobs:
  steps:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          # Some steps build earlier releases.
          fetch-depth: 0
          # The tests run other projects' code, so no token is left in the checkout.
          persist-credentials: false
      - run: .ci/in-container .ci/long --for 1h
      - name: Keep the results, also those of failed steps
        if: ${{ !cancelled() }}
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sudo chown -R "$USER" .
          git config user.name "github-actions[bot]"
          git config user.email "41898282+github-actions[bot]@users.noreply.github.com"
          gh auth setup-git
          git add --all
          git diff --cached --quiet || { git commit -m "ci: results of the long checks" && git pull --rebase && git push; }
      - if: ${{ failure() }}
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-findings
          path: target/fuzz/*/findings
          if-no-files-found: ignore
