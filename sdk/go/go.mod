module github.com/orrery-io/orrery/sdk/go

go 1.27.0

require (
	github.com/coder/websocket v1.8.17
	github.com/orrery-io/orrery/api v0.3.0
	github.com/orrery-io/orrery/internal/shared v0.3.0
)

require (
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace (
	github.com/orrery-io/orrery/api => ../../api
	github.com/orrery-io/orrery/internal/shared => ../../internal/shared
)
