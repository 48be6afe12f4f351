module github.com/orrery-io/orrery/sdk/relay

go 1.27.0

replace (
	github.com/orrery-io/orrery => ../..
	github.com/orrery-io/orrery/api => ../../api
	github.com/orrery-io/orrery/internal/shared => ../../internal/shared
	github.com/orrery-io/orrery/sdk/go => ../../sdk/go
	github.com/orrery-io/orrery/sdk/go/otelorrery => ../../sdk/go/otelorrery
)

require (
	github.com/jackc/pgx/v5 v5.14.1
	github.com/orrery-io/orrery v0.0.0-00010101000000-000000000000
	github.com/orrery-io/orrery/api v0.3.0
	github.com/orrery-io/orrery/internal/shared v0.3.0
	github.com/orrery-io/orrery/sdk/go v0.3.0
	github.com/rabbitmq/amqp091-go v1.17.0
	github.com/redis/go-redis/v9 v9.24.1
	github.com/spf13/pflag v1.1.0
	github.com/twmb/franz-go v1.22.6
	github.com/twmb/franz-go/pkg/kadm v1.20.2
	github.com/twmb/franz-go/pkg/kfake v0.0.0-20260918054303-01f206a7e32c
	github.com/twmb/franz-go/pkg/kmsg v1.15.3
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/coder/websocket v1.8.17 // indirect
	github.com/jackc/pgpassfile v1.0.0 // indirect
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761 // indirect
	github.com/jackc/puddle/v2 v2.2.4 // indirect
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/pierrec/lz4/v4 v4.2.1 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)
