module mainstay.dev/tests/interop/starter

go 1.27.0
