# SPDX-License-Identifier: Apache-2.0
# rack-attack for test_libraries.py, which describes the protocol on stdin and stdout.
require "json"
require "logger"
require "active_support"
require "active_support/cache"
require "rack/attack"
require "redis"

STORES = Hash.new do |stores, config|
  url = "redis://#{config["host"]}:#{config["port"]}"
  store = { "rack-attack" => Redis, "rack-attack-rails-cache" => ActiveSupport::Cache::RedisCacheStore }
  stores[config] = store.fetch(config["name"]).new(url: url, timeout: 30)
end
APP = Rack::MockRequest.new(Rack::Attack.new(->(_env) { [200, {}, []] }))

def run(config, action, key)
  Rack::Attack.cache.store = STORES[config]
  Rack::Attack.throttle("user", limit: config["limit"], period: config["seconds"]) { |request| request.params["user"] }
  case action
  when "hit" then { 200 => true, 429 => false }.fetch(APP.get("/", params: { "user" => key }).status)
  when "reset" then Rack::Attack.cache.reset_count("user:#{key}", config["seconds"])
  when "flush" then Rack::Attack.reset!
  else raise ArgumentError, "unknown action #{action}"
  end
end

$stdout.sync = true
$stdin.each_line do |line|
  puts JSON.generate({ result: run(*JSON.parse(line)) })
rescue StandardError => error
  puts JSON.generate({ error: error.full_message })
end
