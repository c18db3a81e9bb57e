# Where the wire formats are. Imports are written from the root of the clone: import "api/peer/documentpb/document.proto".
version: v2
modules:
  - path: .
    includes:
      - api
      - demo/shop
lint:
  use:
    - MINIMAL
    - ENUM_FIRST_VALUE_ZERO
    - FIELD_LOWER_SNAKE_CASE
    - MESSAGE_PASCAL_CASE
    - SERVICE_PASCAL_CASE
  except:
    # A service is declared apart from its messages (api/rpc/adminrpc and api/adminpb, one proto package), so that pure
    # packages can use the messages without linking gRPC.
    - PACKAGE_DIRECTORY_MATCH
    - DIRECTORY_SAME_PACKAGE
    - PACKAGE_SAME_DIRECTORY
breaking:
  use:
    - WIRE_JSON
