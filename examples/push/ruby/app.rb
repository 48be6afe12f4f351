require "json"
require "net/http"
require "openssl"
require "webrick"

ORRERY = ENV.fetch("ORRERY_ADDR", "http://127.0.0.1:7700")
KEY = ENV.fetch("PUSH_KEY")[/\Awhsec_(.+)/, 1].unpack1("m0")

# Your users call this route. It enqueues a job.
def enqueue(request)
  job = {type: "report.build", payload: JSON.parse(request.body)}
  response = Net::HTTP.post(URI("#{ORRERY}/v1/jobs"), job.to_json, "Content-Type" => "application/json")
  response.value # Raises unless the status is 2xx.
  [202, JSON.parse(response.body).slice("id")]
end

# The agent calls this route. It runs the job.
def handle(request)
  return [401, {error: "invalid signature"}] unless signed?(request)

  report = JSON.parse(request.body).dig("job", "payload")
  return [200, {error: "pages must be from 0 to 100", permanent: true}] unless (0..100).cover?(report["pages"])

  report["pages"].times { sleep 0.01 } # Do the real work here.
  [200, {result: {file: "#{report["title"]}.pdf"}}]
end

# Checks a Standard Webhooks signature. During a key rotation, the header has several.
def signed?(request)
  sent = request["webhook-timestamp"].to_i
  return false if (Time.now.to_i - sent).abs > 300

  expected = "v1," + OpenSSL::HMAC.base64digest("SHA256", KEY, "#{request["webhook-id"]}.#{sent}.#{request.body}")
  request["webhook-signature"].to_s.split.any? { |signature| OpenSSL.secure_compare(expected, signature) }
end

server = WEBrick::HTTPServer.new(
  BindAddress: "127.0.0.1", Port: ENV.fetch("PORT", 8080).to_i, AccessLog: [],
  AcceptCallback: ->(socket) { socket.setsockopt(:TCP, :NODELAY, true) } # Avoids a 40 ms delay per response.
)
server.mount_proc("/") do |request, response|
  response.status, body = case [request.request_method, request.path]
  in ["POST", "/reports"] then enqueue(request)
  in ["POST", "/jobs"] then handle(request)
  else [404, {error: "not found"}]
  end
  response.content_type = "application/json"
  response.body = body.to_json
end
%w[INT TERM].each { |signal| trap(signal) { server.shutdown } }
server.start
