#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
head -c 20M /dev/urandom >report.pdf

. ./page.sh

s3cmd mv s3://archive/2030/report.pdf s3://archive/kept
s3cmd get s3://archive/kept back
cmp report.pdf back
s3cmd rb --recursive s3://archive
