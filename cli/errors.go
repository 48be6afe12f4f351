package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// reportError prints err with its hint and returns the exit code.
func reportError(w io.Writer, err error, rewriteHint func(string) string) int {
	if err == nil {
		return exit.OK
	}
	if e, ok := errors.AsType[*exit.Error](err); ok {
		if e.Message != "" {
			printError(w, e.Message, rewriteHint(e.Hint))
		}
		return e.Code
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		// What was being done stands before the answer of the node.
		prefix, _ := strings.CutSuffix(err.Error(), e.Error())
		printError(w, prefix+e.Message(), rewriteHint(clientErrorHint(e)))
		if e.Kind() == job.Invalid && e.Status <= http.StatusBadRequest {
			return exit.Usage // only the node knew that it is wrong
		}
		return exit.Failure
	}
	if errors.Is(err, exit.ErrInterrupted) || errors.Is(err, context.Canceled) {
		printError(w, "interrupted", "")
		return exit.Interrupted
	}
	printError(w, err.Error(), "")
	return exit.Failure
}

// clientErrorHint puts the hint of the SDK into the words of the command line.
func clientErrorHint(e *client.Error) string {
	switch {
	case errors.Is(e, syscall.ECONNREFUSED):
		return "start a node with `orrery dev`, or name a running one with --addr or ORRERY_ADDR"
	case e.Code == "wrong_token":
		return "what --token-file, ORRERY_TOKEN_FILE or ORRERY_TOKEN gives is not the token of this node; name the file that it was started with"
	case e.Status == 401:
		return "name the file with the node's token with --token-file, or set ORRERY_TOKEN"
	}
	switch e.Code {
	case job.ErrJobNotFound.Code:
		return "jobs are deleted some time after they finish, and a restore or recovery can discard them; `orrery job ls` lists the existing ones"
	case job.ErrAgentNotFound.Code:
		return "`orrery agents` lists those that there are"
	case job.ErrQueueNotFound.Code:
		return "a queue exists from the first job in it; `orrery queue ls` lists those that there are"
	case job.ErrOperationNotFound.Code:
		return "`orrery operation ls` lists those that there are"
	case job.ErrScheduleNotFound.Code:
		return "`orrery schedule ls` lists those that there are"
	case job.ErrBatchNotFound.Code:
		return "batches are forgotten some time after they ended; `orrery batch ls` lists those that there are"
	case "namespace_not_found":
		return "`orrery namespace ls` lists those that there are, `orrery namespace create NAME` makes one"
	case client.CodeEventsTrimmed:
		return "run the command again, without --after if you used it"
	}
	return e.Hint
}

func printError(w io.Writer, text, hint string) {
	fmt.Fprintf(w, "orrery: %s\n", output.Sanitize(text))
	if hint != "" {
		fmt.Fprintf(w, "hint: %s\n", output.Sanitize(hint))
	}
}
