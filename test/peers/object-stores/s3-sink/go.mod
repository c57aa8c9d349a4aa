module meridian/peers/s3-sink

go 1.27
