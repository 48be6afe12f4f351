package agent

import (
	"context"
	"net/http"
)

// currentToken returns the token, or "" if there is none. It reads the token file on each call.
func (a *Agent) currentToken(ctx context.Context) (string, error) {
	secret, err := a.tokenSource.Reload(ctx)
	if err != nil && secret != "" {
		a.log.WarnContext(ctx, "cannot read the token file; using the previous token", "error", err)
		return secret, nil
	}
	return secret, err
}

// Credentials returns the current token and the HTTP client with which the agent connects to nodes.
// A handler can use them to call the cluster's API. The token is "" if the agent has none. An
// enrolled agent returns its own key, never the join token.
func (a *Agent) Credentials(ctx context.Context) (secret string, httpClient *http.Client, err error) {
	c, err := a.currentCredentials(ctx)
	return c.secret, c.http, err
}
