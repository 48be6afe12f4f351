package jobcodec

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func FuzzDecodeList(f *testing.F) {
	good, err := AppendJob(AppendListHeader(nil, 1), &job.Job{ID: 1, Spec: &job.Spec{Type: "a", Tags: []string{"b"}}, State: job.Pending})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add([]byte("\xdd\xff\xff\xff\xff"))               // an array header that claims four billion jobs
	f.Add([]byte("\x91\x81\xa2at\xdd\xff\xff\xff\xff")) // a job that claims to have four billion attempts
	f.Add([]byte("\x91\x80"))                           // a job without a spec
	f.Fuzz(func(t *testing.T, data []byte) {
		jobs, err := DecodeList(data)
		if err != nil {
			return
		}
		for _, j := range jobs {
			if _, err := AppendJob(nil, j); err != nil {
				t.Errorf("cannot re-encode the decoded job: %v", err)
			}
		}
	})
}
