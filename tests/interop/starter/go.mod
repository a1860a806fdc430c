module mainstay.dev/tests/interop/starter

go 1.26.0
