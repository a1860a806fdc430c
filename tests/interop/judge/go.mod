module mainstay.dev/tests/interop/judge

go 1.27.0

require (
	github.com/google/gnostic-models v0.7.0
	go.yaml.in/yaml/v3 v3.0.6
	google.golang.org/protobuf v1.36.11
	mainstay.dev/tests/interop/starter v0.0.0
)

replace mainstay.dev/tests/interop/starter => ../starter
