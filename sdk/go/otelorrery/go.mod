module github.com/orrery-io/orrery/sdk/go/otelorrery

go 1.27.0

require (
	github.com/orrery-io/orrery/api v0.3.0
	github.com/orrery-io/orrery/sdk/go v0.3.0
	go.opentelemetry.io/otel v1.48.0
	go.opentelemetry.io/otel/trace v1.48.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/coder/websocket v1.8.17 // indirect
	github.com/go-logr/logr v1.4.4 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/orrery-io/orrery/internal/shared v0.3.0 // indirect
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
	go.opentelemetry.io/auto/sdk v1.2.2 // indirect
	go.opentelemetry.io/otel/log v1.48.0 // indirect
	go.opentelemetry.io/otel/metric v1.48.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace (
	github.com/orrery-io/orrery/api => ../../../api
	github.com/orrery-io/orrery/internal/shared => ../../../internal/shared
	github.com/orrery-io/orrery/sdk/go => ../
)
