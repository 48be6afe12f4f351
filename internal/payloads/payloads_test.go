package payloads

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

const valid = "valid"

var cases = []struct {
	jobType, payload string
	// want and wantLiterals are the pointers that Validate and ValidateLiterals report.
	want, wantLiterals string
}{
	{"sleep", `{"seconds":1}`, valid, valid},
	{"file.copy", `[]`, valid, valid},
	{"exec", ` { "argv" : [ "sleep" , 5 , true ] , "env" : null , "limits" : { "memory" : 1024 } } `, valid, valid},
	{"exec", ``, "/argv", "/argv"},
	{"exec", `{"argv":["a"],"argv":["b"]}`, "", ""},
	{"exec", `{"argv":["a"],"ARGV":["b"]}`, "/ARGV", "/ARGV"},
	{"exec", `{"argv":["a"],"files":{"a/b":{"BASE64":"AA=="}}}`, "/files/a~1b", "/files/a~1b"},
	{"exec", `{"argv":["a"],"outputs":["${{ x }}","["]}`, "/outputs/1", "/outputs/1"},
	{"exec", `{"argv":["true"],"limits":{"memory":"1.5GiB"}}`, valid, valid},
	{"exec", `{"argv":"${{ x }}","limits":{"memory":"256Mi"}}`, "/argv", "/limits/memory"},
	{"exec", `{"argv":["${{ x }}"],"limits":{"memory":"${{ x }}MiB"}}`, "/limits/memory", valid},
	{"exec", `{"argv":["a"],"limits":{"cpus":"${{ x }}","processes":-1}}`, "/limits/cpus", "/limits/processes"},
	{"exec", `{"argv":["a"],"cwd":"${{ x }}"}`, "/cwd", "/cwd"},
	{"exec", `{"argv":["a"],"env":{"A=":"${{ x }}"}}`, "/env", "/env"},
	{"exec", `{"argv":["a"],"inputs":{"f":"${{ x }}"}}`, "/inputs/f", valid},
	{"exec", `{"argv":["a"],"inputs":{"f":{"url":"${{ x }}","sha256":"0"}}}`, "/inputs/f/url", "/inputs/f/sha256"},
	{"exec", `{"argv":["a"],"files":{"a":""},"dir":"."}`, valid, valid},
	{"exec", `{"argv":["a"],"files":{"a":""},"dir":"./.."}`, "/dir", "/dir"},
	{"exec", `{"argv":["a"],"image":"localhost:5000/a/b:1@sha256:0f"}`, valid, valid},
	{"exec", `{"argv":["a"],"image":"--privileged"}`, "/image", "/image"},
	{"exec", `{"argv":["a"],"image":"tarball:/root/backup.tar"}`, "/image", "/image"},
	{"exec", `{"argv":["a"],"image":"dir:1/../../root"}`, "/image", "/image"},
	{"exec", `{"argv":["a"],"image":"app:${{ x }}"}`, "/image", valid},
	{"exec", `{"argv":["a"],"image":"a","keep_background":true}`, "/keep_background", "/keep_background"},
	{"exec", `"${{ input }}"`, "", valid},
	{"http", `{"url":"${{ x }}/a","expected_status":["${{ x }}",204],"body":{"base64":"${{ x }}"}}`, "/body", valid},
	{"http", `{"url":"https://h","method":"GET /"}`, "/method", "/method"},
	{"http", `{"url":"https://h","max_body":"1GiB"}`, "/max_body", "/max_body"},
	{"file.get", `{"path":"../a"}`, "/path", "/path"},
	{"file.put", `{"path":"${{ x }}","mode":"686"}`, "/mode", "/mode"},
	{"file.put", `{"path":"a","mode":"600"}`, "/data", "/data"},
	{"file.put", `{"path":"a","data":null}`, "/data", "/data"},
	{"file.put", `{"path":"a","data":""}`, valid, valid},
	{"file.put", `{"path":"a","data":{"base64":""}}`, valid, valid},
	{"file.put", `{"path":"a","data":"${{ x }}"}`, valid, valid},
	{"file.put", `{"path":"a","size":5,"sha256":"${{ x }}"}`, valid, valid},
	{"file.put", `{"path":"a","size":"${{ x }}"}`, "/size", valid},
	{"file.put", `{"path":"a","directory":"${{ x }}"}`, "/directory", valid},
	{"file.put", `{"path":"a","directory":true,"mode":"1777"}`, valid, valid},
	{"file.put", `{"path":"a","directory":true,"mode":"2775"}`, "/mode", "/mode"},
	{"service.restart", `{"unit":"${{ x }}"}`, "/unit", valid},
	{"system.info", `null`, valid, valid},
	{"agent.update", `{"url":"example.org/orrery"}`, "/url", "/url"},
}

func TestValidateLocatesErrors(t *testing.T) {
	for _, tt := range cases {
		check := func(name string, err *job.FieldError, want string) {
			if err == nil && want != valid || err != nil && err.Pointer != want {
				t.Errorf("%s(%s, %s) = %v, want %q", name, tt.jobType, tt.payload, err, want)
			}
		}
		check("Validate", Validate(tt.jobType, []byte(tt.payload)), tt.want)
		check("ValidateLiterals", ValidateLiterals(tt.jobType, []byte(tt.payload)), tt.wantLiterals)
	}
}

func FuzzValidate(f *testing.F) {
	for _, tt := range cases {
		f.Add(tt.jobType, []byte(tt.payload))
	}
	f.Fuzz(func(t *testing.T, jobType string, payload []byte) {
		if full, literals := Validate(jobType, payload), ValidateLiterals(jobType, payload); full == nil && literals != nil {
			t.Errorf("a valid payload is rejected in a workflow: %v", literals)
		}
	})
}
