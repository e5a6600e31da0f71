# SPDX-License-Identifier: Apache-2.0
# Traefik 3.7 or later admits 100 requests a minute for each X-Api-Key; see docs/guides/rate-limiting.md.
# Copy this file to /etc/traefik/quipu.yml with mode 600, and edit the addresses, the limit, the CORS origin and TOKEN:
#   quipu create-token USERS_FILE proxy spender api:
# It is dynamic configuration, and needs two entry points. The second adds the token, so keep it on loopback:
#   traefik --providers.file.filename=/etc/traefik/quipu.yml --entryPoints.web.address=:8088 \
#     --entryPoints.quipu.address=127.0.0.1:8089 --entryPoints.quipu.forwardedHeaders.trustedIPs=127.0.0.1
# Requests without a key share one limit. The application must refuse unknown keys, since each has a limit of its own.
# To limit each address instead, put X-Real-Ip into key_header, and add &ipv6_prefix=64 to the query.
# For several limits, repeat the parameters in the query: limit=10&window=10s&limit=1000&window=1d
# Only a 429 has the RateLimit headers. If the check fails, the visitor gets its error, such as 401 for a wrong token.
http:
  routers:
    application:
      entryPoints: [web]
      rule: PathPrefix(`/`)
      middlewares: [cors, quipu-limit]
      service: application
    # The check has a router of its own, because forwardAuth takes only one address and cannot add a header.
    quipu:
      entryPoints: [quipu]
      rule: Host(`127.0.0.1`) && PathPrefix(`/v1/limits/`)
      middlewares: [quipu-token, quipu-retry]
      service: quipu

  middlewares:
    # CORS headers go here, before the limit, so that a 429 has them. This also answers preflights, uncounted.
    cors:
      headers:
        accessControlAllowOriginList: ["https://app.example.com"]
        accessControlAllowMethods: [GET, POST, PUT, PATCH, DELETE]
        accessControlAllowHeaders: [X-Api-Key, Content-Type]
        accessControlExposeHeaders: [RateLimit, RateLimit-Policy, Retry-After]
        addVaryHeader: true
    quipu-limit:
      forwardAuth:
        # With sync=false, a node replies without waiting for its disk. A crash may lose the last moments' counts.
        address: http://127.0.0.1:8089/v1/limits/api?limit=100&window=60s&key_header=X-Api-Key&sync=false
        authRequestHeaders: [X-Api-Key, X-Real-Ip]
        # Passes on X-Real-Ip. The entry point has replaced any that a visitor sent.
        trustForwardHeader: true
    quipu-token:
      headers:
        customRequestHeaders:
          Authorization: Bearer TOKEN
    quipu-retry:
      retry:
        # A node that is stopping or loading answers 503, and has not counted. After a timeout, a check may count twice.
        # Before Traefik 3.7, remove status and timeout. Some visitors then get 503 while a node restarts.
        status: ["502-504"]
        # The nodes take turns, so under load several attempts can go to the same one.
        attempts: 20
        timeout: 3s

  services:
    application:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:3000
    quipu:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:8000
          - url: http://127.0.0.1:8001
          - url: http://127.0.0.1:8002
        healthCheck: {path: /readyz, interval: 1s}
        serversTransport: quipu

  serversTransports:
    quipu:
      forwardingTimeouts: {dialTimeout: 1s, responseHeaderTimeout: 1s}
