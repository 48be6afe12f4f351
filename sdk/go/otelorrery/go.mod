module github.com/orrery-io/orrery/sdk/go/otelorrery

go 1.27.0

require (
	github.com/orrery-io/orrery/api v0.3.0
	github.com/orrery-io/orrery/sdk/go v0.3.0
	go.opentelemetry.io/otel v1.24.0
	go.opentelemetry.io/otel/trace v1.24.0
)

require (
	github.com/coder/websocket v1.8.14 // indirect
	github.com/go-logr/logr v1.4.1 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/orrery-io/orrery/internal/shared v0.3.0 // indirect
	github.com/philhofer/fwd v1.2.0 // indirect
	github.com/tinylib/msgp v1.4.0 // indirect
	go.opentelemetry.io/otel/metric v1.24.0 // indirect
	golang.org/x/text v0.14.0 // indirect
)

replace (
	github.com/orrery-io/orrery/api => ../../../api
	github.com/orrery-io/orrery/internal/shared => ../../../internal/shared
	github.com/orrery-io/orrery/sdk/go => ../
)
