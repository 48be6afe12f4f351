module github.com/orrery-io/orrery/internal/shared

go 1.26.0

require (
	github.com/go-json-experiment/json v1.27.0
	github.com/orrery-io/orrery/api v0.2.0
	github.com/tinylib/msgp v1.4.0
)

require (
	github.com/philhofer/fwd v1.2.0 // indirect
	golang.org/x/text v0.14.0
)

replace github.com/orrery-io/orrery/api => ../../api
