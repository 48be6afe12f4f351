package otlp

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

func getenv(name string) string { return strings.ToLower(strings.TrimSpace(os.Getenv(name))) }

// otlpSetting returns the variable that is in effect for an exporter setting, such as "ENDPOINT".
func otlpSetting(setting string) (name, value string) {
	name = "OTEL_EXPORTER_OTLP_TRACES_" + setting
	if getenv(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + setting
	}
	return name, getenv(name)
}

// exporterFromEnvironment returns nil if the environment does not enable tracing. The exporters read
// their other settings themselves. As the specification requires, an unusable setting is only a warning.
func exporterFromEnvironment(ctx context.Context, log *slog.Logger) (sdktrace.SpanExporter, error) {
	warn := func(err error) { log.WarnContext(ctx, "ignoring a tracing setting", obs.Err(err)) }
	endpointName, endpoint := otlpSetting("ENDPOINT")
	kinds := getenv("OTEL_TRACES_EXPORTER")
	isDisabled := getenv("OTEL_SDK_DISABLED") == "true" || kinds == "none"
	if isDisabled || kinds == "" && endpoint == "" {
		return nil, nil
	}
	if kinds != "" && !slices.Contains(strings.Fields(strings.ReplaceAll(kinds, ",", " ")), "otlp") {
		warn(fmt.Errorf("OTEL_TRACES_EXPORTER is %q; use otlp or none", kinds))
		return nil, nil
	}
	if err := checkSampler(); err != nil {
		warn(err)
	}

	name, protocol := otlpSetting("PROTOCOL")
	u, err := url.Parse(endpoint)
	isURL := err == nil && u.Host != "" && slices.Contains([]string{"http", "https"}, u.Scheme)
	switch {
	case isHostAndPort(endpoint) && cmp.Or(protocol, "grpc") == "grpc": // only gRPC defines this form
		return otlptracegrpc.New(ctx, otlptracegrpc.WithEndpoint(endpoint))
	case endpoint != "" && !isURL:
		warn(fmt.Errorf("%s must be a URL such as http://localhost:4318", endpointName)) // the value may hold a password
		return nil, nil
	case protocol == "grpc":
		return otlptracegrpc.New(ctx)
	case protocol != "" && protocol != "http/protobuf" && protocol != "http/json":
		warn(fmt.Errorf("%s is %q; use http/protobuf, http/json or grpc", name, protocol))
	}
	return otlptracehttp.New(ctx)
}

func isHostAndPort(endpoint string) bool {
	_, _, err := net.SplitHostPort(endpoint)
	return err == nil && !strings.ContainsAny(endpoint, "/@")
}

// checkSampler reports invalid sampler settings, with which the SDK records every trace.
func checkSampler() error {
	sampler := cmp.Or(getenv("OTEL_TRACES_SAMPLER"), "always_on")
	switch strings.TrimPrefix(sampler, "parentbased_") {
	case "always_on", "always_off":
		return nil
	case "traceidratio":
		arg := cmp.Or(getenv("OTEL_TRACES_SAMPLER_ARG"), "1")
		if ratio, err := strconv.ParseFloat(arg, 64); err == nil && ratio >= 0 && ratio <= 1 {
			return nil
		}
		return fmt.Errorf("OTEL_TRACES_SAMPLER_ARG is %q; use a number from 0 to 1, such as 0.01", arg)
	default:
		return fmt.Errorf(
			"OTEL_TRACES_SAMPLER is %q; use always_on, always_off or traceidratio, optionally with the prefix parentbased_", sampler)
	}
}
