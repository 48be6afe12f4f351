// Package client speaks with the nodes of Orrery over HTTP: it submits jobs,
// waits for them, lists and changes them, reads their logs, has schedules make
// them, and follows the feed of everything that happens.
//
//	c, err := client.New(client.Config{Addr: "http://127.0.0.1:7700"})
//	j, err := c.SubmitAndWait(ctx, api.Submission{
//		Type:    "email.send",
//		Payload: map[string]string{"to": "ada@example.org"},
//	})
//	if err == nil && j.State == job.Completed {
//		fmt.Printf("%s\n", j.Result)
//	}
//
// A Client may be used by many goroutines. It is given one address or several of
// one cluster; when a node does not answer, it goes on to the next. What can be
// repeated without harm is repeated once: everything that only reads, and
// submissions, which carry a request id (or your idempotency key) by which the
// cluster recognises them for ten minutes. While the cluster says that it is overloaded (429), a
// request waits as long as it is asked to and is sent again, for up to
// Config.Timeout.
//
// Every failure of a request is an *Error, whether a node answered with a problem or no
// node answered at all. It matches the sentinels of package job:
//
//	if errors.Is(err, job.ErrJobNotFound) { … }
//
// Error.Kind tells sorts of failures apart, among them job.Unavailable (nothing happened)
// and job.Unknown (it may have happened).
//
// Submit, Wait and Result are typed: they encode the payload and decode the result.
//
//	j, err := client.Submit(ctx, c, "email.send", Email{To: "ada@example.org"})
//	receipt, err := client.Wait[Receipt](ctx, c, j.ID)
//
// What you give is a time.Duration or a time.Time, kept to the millisecond. What a node
// tells, in the rows of package job and around them, is a job.Duration or a job.Time: they
// print as the API writes them, compare as numbers, and convert with Duration and Time.
//
// When the context of a call ends, the error is its cause (context.Cause), and not an
// *Error: whether a change has happened is unknown then. Get, List and the other calls
// that only read can be made again, and so can a submission with an idempotency key.
package client
