# Writes through mysql2, on a connection that is kept until an error, and prints a line for each
# attempt. The argument is a file that describes the client; ClientConfig in ../client.go
# defines its format.

require 'json'
require 'mysql2'

# Converts the text of a setting to a number or a boolean, if it has that form.
def value(text)
  JSON.parse(text)
rescue JSON::ParserError
  text
end

def now
  Process.clock_gettime(Process::CLOCK_REALTIME, :float_millisecond)
end

client = JSON.parse(File.read(ARGV[0]))
options = { host: client['host'], port: client['port'], username: client['user'], password: client['password'],
            database: client['database'] }
(client.dig('settings', 'driver') || {}).each { |key, text| options[key.to_sym] = value(text) }

$stdout.sync = true
connection = nil
(1..).each do |n|
  line = { client: client['number'], worker: 0, n: n, start: now }
  stage = 'borrow'
  error = nil
  begin
    connection ||= Mysql2::Client.new(options)
    stage = 'execute'
    connection.query("INSERT INTO #{client['table']} (client, worker, n) VALUES (#{client['number']}, 0, #{n})")
  rescue StandardError => e
    error = e
    connection&.close
    connection = nil
  end

  line.update(end: now, ok: error.nil?)
  if error
    code = error.respond_to?(:error_number) ? error.error_number : 0
    line.update(stage: stage, code: code || 0, text: "#{error.class}: #{error.message}".scrub)
  end
  $stdout.write("#{line.to_json}\n")
  sleep(client['pause_ms'] / 1e3)
end
