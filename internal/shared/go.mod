module github.com/orrery-io/orrery/internal/shared

go 1.27.0

require (
	github.com/orrery-io/orrery/api v0.3.0
	github.com/tinylib/msgp v1.6.5
	golang.org/x/text v0.45.0
)

require github.com/philhofer/fwd v1.2.1 // indirect

replace github.com/orrery-io/orrery/api => ../../api
