# The agent calls this route. It runs the job.
class JobsController < ActionController::Base
  HANDLERS = {"report.build" => BuildReport}.freeze
  KEY = ENV.fetch("PUSH_KEY")[/\Awhsec_(.+)/, 1].unpack1("m0")

  skip_forgery_protection # The agent sends a signature instead of a CSRF token.
  before_action { head :unauthorized unless signed? }

  def create
    message = JSON.parse(request.raw_post)
    return render json: {ready: true} if message["probe"]

    headers["Content-Type"] = "application/x-ndjson"
    headers["X-Accel-Buffering"] = "no" # Otherwise, nginx buffers the stream.
    headers["Last-Modified"] = Time.now.httpdate # Otherwise, Rack::ETag does.
    # ActionController::Live does not stream over HTTP/1.0, which nginx can use to reach the application.
    self.response_body = Enumerator.new { |stream| stream << "#{run(message["job"], stream)}\n" }
  end

  private

  # Returns the final message as JSON. The handler's yield raises after the deadline or a disconnect.
  def run(job, stream)
    # The job may come from newer code, so it waits for a deployment without using an attempt.
    return {error: "#{job["type"]} has no handler", kind: "handler_not_started"}.to_json unless HANDLERS.key?(job["type"])

    deadline = Time.iso8601(job["deadline"])
    result = HANDLERS.fetch(job["type"]).new.perform(job) do |message|
      stream << "#{message.to_json}\n"
      raise Timeout::Error, "the handler reached its deadline" if deadline.past?
    end
    encode_result(result, stream)
  rescue StandardError, ScriptError, SystemStackError => e
    logger.error(e.full_message(highlight: false))
    {error: e.message, kind: e.class.name, permanent: e.is_a?(PermanentJobError)}.to_json
  end

  # An error would repeat finished work. With NaN, the job completes and its result is discarded.
  def encode_result(result, stream)
    {result: result}.to_json
  rescue StandardError, SystemStackError => e
    stream << "#{{log: "cannot encode the result: #{e.class}", level: "warn"}.to_json}\n"
    '{"result":NaN}'
  end

  # Checks a Standard Webhooks signature. During a key rotation, the header has several.
  def signed?
    sent = request.headers["webhook-timestamp"].to_i
    return false if (Time.now.to_i - sent).abs > 300

    expected = "v1," + OpenSSL::HMAC.base64digest("SHA256", KEY, "#{request.headers["webhook-id"]}.#{sent}.#{request.raw_post}")
    request.headers["webhook-signature"].to_s.split.any? { |signature| OpenSSL.secure_compare(expected, signature) }
  end
end
