name: checks
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  lanes:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "names=$(jq -cn '$ARGS.positional | map(ltrimstr(".ci/lanes/"))' --args .ci/lanes/*)" >>"$GITHUB_OUTPUT"
  run:
    name: ${{ matrix.lane }}
    needs: lanes
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        lane: ${{ fromJSON(needs.lanes.outputs.names) }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/in-container .ci/run "$LANE"
        env:
          LANE: ${{ matrix.lane }}
