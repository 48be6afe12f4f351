package otlp

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestEnvironment(t *testing.T) {
	const endpoint = "EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:1 "
	for env, want := range map[string]string{
		"":                     "enabled=false <nil>",
		endpoint:               "enabled=true <nil>",
		"TRACES_EXPORTER=otlp": "enabled=true <nil>",
		"EXPORTER_OTLP_TRACES_ENDPOINT=http://127.0.0.1:1/x":           "enabled=true <nil>",
		endpoint + "EXPORTER_OTLP_PROTOCOL=grpc":                       "enabled=true <nil>",
		endpoint + "SDK_DISABLED=TRUE":                                 "enabled=false <nil>",
		endpoint + "TRACES_EXPORTER=none":                              "enabled=false <nil>",
		"TRACES_EXPORTER=zipkin":                                       "enabled=false <nil>.*use otlp or none",
		endpoint + "TRACES_EXPORTER=console,otlp":                      "enabled=true <nil>",
		"EXPORTER_OTLP_ENDPOINT=127.0.0.1:1":                           "enabled=true <nil>",
		"EXPORTER_OTLP_ENDPOINT=localhost":                             "enabled=false <nil>.*must be a URL",
		endpoint + "EXPORTER_OTLP_PROTOCOL=thrift":                     "enabled=true <nil>.*use http/protobuf, http/json or grpc",
		endpoint + "TRACES_SAMPLER=ratio":                              "enabled=true <nil>.*use always_on",
		endpoint + "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=1%": "enabled=true <nil>.*a number from 0 to 1",
	} {
		t.Run(env, func(t *testing.T) {
			for pair := range strings.FieldsSeq(env) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv("OTEL_"+name, value)
			}
			var logged strings.Builder
			p, err := Open(t.Context(), Config{Log: slog.New(slog.NewTextHandler(&logged, nil))})
			if err == nil {
				defer p.Close()
			}
			if got := fmt.Sprintf("enabled=%t %v %s", p != nil, err, &logged); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestJSONProtocol(t *testing.T) {
	for _, variable := range []string{"OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"} {
		t.Run(variable, func(t *testing.T) {
			contentType := make(chan string, 1)
			collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				contentType <- r.Header.Get("Content-Type")
			}))
			defer collector.Close()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
			t.Setenv(variable, "http/json")

			var logged strings.Builder
			exporter, err := exporterFromEnvironment(t.Context(), slog.New(slog.NewTextHandler(&logged, nil)))
			if err != nil {
				t.Fatal(err)
			}
			defer exporter.Shutdown(t.Context())
			if err := exporter.ExportSpans(t.Context(), tracetest.SpanStubs{{Name: "job"}}.Snapshots()); err != nil {
				t.Fatal(err)
			}
			if got := <-contentType; got != "application/json" || logged.Len() > 0 {
				t.Errorf("got %s and the log %q, want JSON and no warning", got, &logged)
			}
		})
	}
}

func TestSamplingRatio(t *testing.T) {
	t.Setenv("OTEL_TRACES_EXPORTER", "otlp")
	t.Setenv("OTEL_TRACES_SAMPLER", "parentbased_traceidratio")
	t.Setenv("OTEL_TRACES_SAMPLER_ARG", "0.1")
	p, err := Open(t.Context(), Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	tracer, sampled := tracing.New(p.Backend(nil, func() {})), 0
	for range 10_000 {
		if tracer.Records(tracer.Sample("", "echo")) {
			sampled++
		}
	}
	if sampled < 700 || sampled > 1300 { // ten standard deviations
		t.Errorf("sampled %d of 10,000 traces, want about 1,000", sampled)
	}
	const parent = "00-ffffffffffffffffffffffffffffffff-b7ad6b7169203331-01"
	if got := tracer.Sample(parent, "echo"); got != parent {
		t.Errorf("got %q, want the parent's decision", got)
	}
}

func TestUnreachableCollectorIsLoggedOnce(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1")
	t.Setenv("OTEL_BSP_EXPORT_TIMEOUT", "20")
	var log bytes.Buffer
	p, err := Open(t.Context(), Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	provider := p.Provider()
	for range 5 {
		_, span := provider.Tracer("test").Start(t.Context(), "span")
		span.End()
		provider.ForceFlush(t.Context())
	}
	if strings.Count(log.String(), "cannot export spans") != 1 || p.ExportedSpans() != 0 {
		t.Errorf("exported %d spans and logged:\n%s", p.ExportedSpans(), &log)
	}
}
