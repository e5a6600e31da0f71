#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Generates dataclasses from Quipu's OpenAPI document. QUIPU_OPENAPI is its URL or path.
set -euo pipefail
schemas="${QUIPU_OPENAPI:-http://localhost:8000/openapi.json}#/components/schemas"
mkdir -p generated
node_modules/.bin/quicktype --src-lang schema --python-version 3.10 --out generated/quipu.py \
    "$schemas"/{Budget{Allowance,Reserve,Settle}Request,Budget{Limit,Meter,Period},Usage}
