apiVersion: v2
name: policies
description: Applies each text of the value "policies" as it is.
version: 1.0.0
