package agentconn

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

type metrics struct {
	openSessions                        prometheus.Gauge
	connectionsOpened                   prometheus.Counter
	upgradesRejected, connectionsClosed *prometheus.CounterVec

	framesIn, framesOut     prometheus.Counter
	messagesIn, messagesOut prometheus.Counter
	bytesIn, bytesOut       prometheus.Counter

	unexpectedMessages     *prometheus.CounterVec
	resultsInvalidated     *prometheus.CounterVec
	logLinesReceived       prometheus.Counter
	logLinesDropped        prometheus.Counter
	subscriberLinesDropped prometheus.Counter
	callsSent              prometheus.Counter
	unknownCallMessages    prometheus.Counter
	userMessagesDropped    prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return metric.Counter(reg, "orrery_agentconn_"+name, help)
	}
	vec := func(name, help, label string) *prometheus.CounterVec {
		return metric.CounterVec(reg, "orrery_agentconn_"+name, help, []string{label})
	}
	frames := vec("frames_total", "WebSocket frames received from agents (in) and sent to agents (out).", "direction")
	messages := vec("messages_total", "Protocol messages received from agents (in) and sent to agents (out).", "direction")
	bytes := vec("bytes_total", "Frame bytes received from agents (in) and sent to agents (out).", "direction")
	return &metrics{
		openSessions:      metric.Gauge(reg, "orrery_agentconn_sessions", "Open agent connections, including those that have not sent a hello yet."),
		connectionsOpened: counter("connections_total", "Agent connections that were upgraded to WebSocket."),
		upgradesRejected:  vec("rejected_total", "Agent connection requests that were rejected, by reason.", "reason"),
		connectionsClosed: vec("closed_total", "Agent connections that were closed, by reason.", "reason"),

		framesIn:    frames.WithLabelValues("in"),
		framesOut:   frames.WithLabelValues("out"),
		messagesIn:  messages.WithLabelValues("in"),
		messagesOut: messages.WithLabelValues("out"),
		bytesIn:     bytes.WithLabelValues("in"),
		bytesOut:    bytes.WithLabelValues("out"),

		unexpectedMessages:     vec("unexpected_messages_total", "Messages from agents that were ignored because their kind was not expected, by kind.", "kind"),
		resultsInvalidated:     vec("invalid_results_total", "Invalid results that were discarded or converted to failures, by reason.", "reason"),
		logLinesReceived:       counter("log_lines_total", "Job log lines received from agents."),
		logLinesDropped:        counter("log_lines_dropped_total", "Job log lines that were dropped because an attempt exceeded the log rate limit."),
		callsSent:              counter("calls_total", "Calls sent to agents."),
		unknownCallMessages:    counter("unknown_calls_total", "Messages from agents that were ignored because they referred to a finished or unknown call."),
		userMessagesDropped:    counter("listener_messages_dropped_total", "Messages from agents that were dropped because a listener read too slowly."),
		subscriberLinesDropped: counter("subscriber_lines_dropped_total", "Job log lines that were dropped because a live subscriber read too slowly."),
	}
}
