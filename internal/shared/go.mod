module github.com/orrery-io/orrery/internal/shared

go 1.27.0

require (
	github.com/orrery-io/orrery/api v0.3.0
	github.com/tinylib/msgp v1.4.0
	golang.org/x/text v0.14.0
)

require github.com/philhofer/fwd v1.2.0 // indirect

replace github.com/orrery-io/orrery/api => ../../api
