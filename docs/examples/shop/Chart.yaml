apiVersion: v2
name: shop
description: An application that ships the policies for its shell commands. Run it only on a test cluster.
version: 0.1.0
