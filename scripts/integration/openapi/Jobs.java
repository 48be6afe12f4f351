import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.JobsApi;
import org.openapitools.client.model.Job;
import org.openapitools.client.model.JobCancelRequest;
import org.openapitools.client.model.Problem;
import org.openapitools.client.model.Submission;

/** Enqueues, waits for and cancels jobs with the client that OpenAPI Generator generated. */
public class Jobs {
  public static void main(String[] args) throws Exception {
    var client = new ApiClient().setBasePath(System.getenv("ORRERY_ADDR")).setReadTimeout(90_000);
    client.setBearerToken(System.getenv("ORRERY_TOKEN"));
    var jobs = new JobsApi(client);

    var payload = Map.of("to", List.of("ann", "bob"));
    Job echo = submit(jobs, new Submission().type("echo").payload(payload));
    echo = await(jobs, echo.getId(), "60s");
    expect(Job.StateEnum.COMPLETED, echo.getState());
    expect(payload, echo.getResult());

    Job unhandled = submit(jobs, new Submission().type("unhandled"));
    expect(Job.StateEnum.PENDING, await(jobs, unhandled.getId(), "100ms").getState());
    jobs.cancelJob(unhandled.getId(), null, null, null, null, new JobCancelRequest().reason("not needed"));
    expect(Job.StateEnum.CANCELLED, await(jobs, unhandled.getId(), "60s").getState());

    try {
      await(jobs, 1_000_000, "1s");
      throw new AssertionError("found a job that does not exist");
    } catch (ApiException e) {
      expect("job_not_found", Problem.fromJson(e.getResponseBody()).getCode());
    }

    // A later version of Orrery may add fields.
    expect(echo.getId(), Job.fromJson(echo.toJson().replaceFirst("\\{", "{\"new_field\":1,")).getId());

    System.out.println("the Java client enqueued, waited for and canceled jobs");
  }

  static Job submit(JobsApi jobs, Submission submission) throws ApiException {
    return jobs.submitJob(submission, null, null, null, null, null, null, null);
  }

  static Job await(JobsApi jobs, long id, String wait) throws ApiException {
    return jobs.getJob(id, wait, null, null, null, null, null);
  }

  static void expect(Object want, Object got) {
    if (!Objects.equals(want, got)) {
      throw new AssertionError("got " + got + ", want " + want);
    }
  }
}
