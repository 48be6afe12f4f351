package otlp

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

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
// their other settings themselves.
func exporterFromEnvironment(ctx context.Context) (sdktrace.SpanExporter, error) {
	endpointName, endpoint := otlpSetting("ENDPOINT")
	kind := getenv("OTEL_TRACES_EXPORTER")
	isDisabled := getenv("OTEL_SDK_DISABLED") == "true" || kind == "none"
	isUnconfigured := kind == "" && endpoint == ""
	if isDisabled || isUnconfigured {
		return nil, nil
	}
	if kind != "" && kind != "otlp" {
		return nil, fmt.Errorf("OTEL_TRACES_EXPORTER is %q; use otlp or none", kind)
	}

	u, err := url.Parse(endpoint)
	isURL := err == nil && u.Host != "" && slices.Contains([]string{"http", "https"}, u.Scheme)
	if endpoint != "" && !isURL {
		return nil, fmt.Errorf("%s must be a URL such as http://localhost:4318", endpointName) // the value may hold a password
	}
	if err := checkSampler(); err != nil {
		return nil, err
	}

	name, protocol := otlpSetting("PROTOCOL")
	switch protocol {
	case "", "http/protobuf":
		return otlptracehttp.New(ctx)
	case "grpc":
		return otlptracegrpc.New(ctx)
	default:
		return nil, fmt.Errorf("%s is %q; use http/protobuf or grpc", name, protocol)
	}
}

// checkSampler rejects invalid sampler settings, with which the SDK would record every trace.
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
